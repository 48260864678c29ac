# One node. Build it in the root of the repository:
#   docker build -f examples/deploy/Dockerfile -t hypercache-mesh:0.4.0 .

ARG BASE=node:26-bookworm-slim

FROM $BASE AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc tsconfig.json tsconfig.build.json LICENSE ./
RUN npm ci
COPY src src
COPY resp resp
COPY gossip gossip
# The flag lets prepack build the package.
RUN npm pack --ignore-scripts=false
# Also installs the dependencies, some of which are loaded at run time.
RUN npm install --global --ignore-scripts --prefix /installed ./hypercache-mesh-*.tgz

FROM $BASE
COPY --from=build /installed /usr/local
# Less memory and faster reads: docs/reference/limits.md
ENV GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.arena_max=1:glibc.malloc.mmap_threshold=131072
# /data is for a volume, with --dir /data --appendonly yes.
RUN install -d -o 1000 -g 1000 /data /usr/local/lib/node_modules/hypercache-mesh/dist/compile-cache
# The user "node", by number, so that Kubernetes can see that it is not root.
USER 1000:1000
# Fills the compile cache, which Node.js keeps per user, so that even the first start is fast.
RUN hypercache start --version
# Ports: clients, HTTP, their TLS variants if configured, and the cluster bus.
EXPOSE 6379 8379 6380 8380 16379 16379/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=120s \
  CMD ["node", "-e", "http.get('http://127.0.0.1:8379/readyz', (r) => process.exit(r.statusCode === 200 ? 0 : 1))"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["hypercache"]
CMD ["start"]
