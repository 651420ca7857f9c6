# An image with only the static binary. `packaging/build` copies this file next to the binary.
#
#   docker build --tag ordeal target/package
#   docker run --rm --volume "$PWD/results:/results" ordeal run
#
# --privileged adds power loss, file damage, packet loss and images. To test your own system, copy the
# binary into an image that contains it: COPY --from=ordeal /usr/bin/ordeal /usr/bin/ordeal
FROM scratch
COPY ordeal /usr/bin/ordeal
COPY copyright /usr/share/doc/ordeal/copyright
# Creates /tmp.
WORKDIR /tmp
WORKDIR /
ENTRYPOINT ["/usr/bin/ordeal"]
