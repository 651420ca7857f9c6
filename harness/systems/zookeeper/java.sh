#!/bin/sh
# Runs Java with ZooKeeper's classes: java.sh ARGUMENT…
# To test another version, set ZOOKEEPER_JARS to the directory of its jar files.
set -eu
jars=${ZOOKEEPER_JARS:-/usr/share/java}
# PerfData uses a file in /tmp that is named after the pid. That file stays after a kill, and
# processes of different runs would contend for it.
exec java -XX:-UsePerfData \
    -cp "$jars/zookeeper-jute.jar:$jars/zookeeper.jar:/usr/share/java/slf4j-simple.jar" "$@"
