# A base image for deploy/Dockerfile that needs no registry of images: the build context is a file
# tree that build.sh gathers.
FROM scratch
COPY . /
ENV NODE_EXTRA_CA_CERTS=/etc/authorities.crt
