# The settings of the config server and the shards.
storage:
  wiredTiger:
    engineConfig:
      cacheSizeGB: 0.25
replication:
  oplogSizeMB: 64
setParameter:
  diagnosticDataCollectionEnabled: false
  shutdownTimeoutMillisForSignaledShutdown: 100
  # An abandoned transaction blocks writes to its documents for this long.
  transactionLifetimeLimitSeconds: 5
  # A migration must be able to wait for such a transaction.
  migrationLockAcquisitionMaxWaitMS: 10000
  # A chunk can return to a shard only after its old copy has been deleted.
  orphanCleanupDelaySecs: 1
