# An image with the static binary, and the programs on which ordeal tests its faults before a run.
# `packaging/build` copies this file next to the binary.
#
#   docker build --tag ordeal target/package
#   docker run --rm --volume "$PWD/results:/results" ordeal run
#
# --privileged adds power loss, file damage, packet loss and images. To test your own system, copy the
# binary into an image that contains it: COPY --from=ordeal /usr/bin/ordeal /usr/bin/ordeal
FROM debian:stable-slim
COPY ordeal /usr/bin/ordeal
COPY copyright /usr/share/doc/ordeal/copyright
ENTRYPOINT ["/usr/bin/ordeal"]
