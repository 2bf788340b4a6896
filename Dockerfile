# An image of Stentor. Settings, certificates and data are in the volume /var/lib/stentor, and nightly backups in
# /var/backups/stentor.
#
#     docker build --tag stentor .
#     docker run --detach --name stentor --env STENTOR_DOMAIN=example.org --publish 5222:5222 --publish 5223:5223 \
#         --publish 5269:5269 --publish 5270:5270 --publish 5443:5443 --volume stentor:/var/lib/stentor \
#         --volume stentor-backups:/var/backups/stentor --log-driver json-file --log-opt max-size=10m \
#         --log-opt max-file=5 stentor
#     docker exec --interactive --tty stentor stentor user create juliet@example.org

FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# For `stentor version`: --build-arg STENTOR_COMMIT=$(git rev-parse --short HEAD)
ARG STENTOR_COMMIT
# The profile and the number of compilers follow the free memory. Name a limit that this step cannot see, such as that of
# `docker build --memory`: --build-arg STENTOR_BUILD_MEGABYTES=4000
ARG STENTOR_BUILD_MEGABYTES
# A profile of cargo, whatever the memory. Published images have `dist`.
ARG STENTOR_PROFILE
RUN profile=$STENTOR_PROFILE bash -ec 'source scripts/lib/need.sh; source scripts/lib/memory.sh; choose_build; \
    cargo build --locked --profile "$profile" --package stentor-server --bin stentor --features mongodb,mysql; \
    strip -o /stentor "target/$profile/stentor"; \
    rm -r target'

FROM node:26-bookworm-slim AS chat
COPY scripts/lib/need.sh scripts/lib/chat.sh /
RUN bash -c 'source /need.sh && source /chat.sh && fetch_chat /chat'

FROM debian:bookworm-slim
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
COPY --from=build /stentor /usr/bin/stentor
# The server finds the chat for browsers beside its program.
COPY --from=chat /chat /usr/share/stentor/chat
COPY packaging/container /usr/bin/stentor-container
RUN useradd --system --uid 5222 --user-group --home-dir /var/lib/stentor --no-create-home stentor
# The members of compose.cluster.yaml share a volume at /srv/uploads. compose.yaml shares /srv/coturn with coturn.
RUN install --directory --owner=stentor --group=stentor --mode=700 /var/lib/stentor /var/backups/stentor /srv/uploads /srv/coturn
USER stentor
ENV STENTOR_CONFIG=/var/lib/stentor/stentor.toml
VOLUME /var/lib/stentor /var/backups/stentor
# 5281 is for the console and the API. They are off until `[admin]` names it: see docs/container.md.
EXPOSE 5222 5223 5269 5270 5281 5443
HEALTHCHECK --start-period=60s CMD ["stentor", "status"]
ENTRYPOINT ["stentor-container"]
