# Three members of a cluster and their database, on one machine, to try out how members take over from each other:
#
#     docker compose --file compose.cluster.yaml up --detach
#     docker compose --file compose.cluster.yaml exec a stentor user create juliet@example.org
#     docker compose --file compose.cluster.yaml kill b
#
# Clients reach the members at ports 5222, 5322 and 5422, and browsers at 5443, 5543 and 5643. For a cluster on several
# machines, see docs/cluster.md.
name: stentor-cluster

x-member: &member
  # The service `shared` builds it. Several builds of one tag can fail each other.
  image: stentor
  pull_policy: never
  restart: unless-stopped
  # A member first moves its accounts to the others.
  stop_grace_period: 90s
  depends_on:
    database: { condition: service_healthy }
    shared: { condition: service_completed_successfully }

# All members read the same settings file. These variables override it.
x-settings: &settings
  STENTOR_CONFIG: /shared/stentor.toml
  STENTOR__DATA: /var/lib/stentor
  STENTOR__STORE__ENGINE: postgres
  STENTOR__STORE__URL: postgresql://stentor@172.30.52.2:5432/stentor
  STENTOR__STORE__PASSWORD_FILE: database.password
  STENTOR__STORE__TLS: "off"
  STENTOR__WEB__UPLOADS: /srv/uploads
  STENTOR__CLUSTER__ID: example
  STENTOR__CLUSTER__AUTHORITY: cluster/authority.crt
  STENTOR__CLUSTER__GOSSIP_KEYS: cluster/gossip.keys

services:
  # Writes the settings, the certificates and the database's password, once.
  shared:
    build: .
    image: stentor
    # Build the image if it is missing. Otherwise Compose first looks for that name in a public registry.
    pull_policy: never
    # In the network, it could be given the address of the database.
    network_mode: none
    volumes: ["shared:/var/lib/stentor"]
    entrypoint: ["sh", "-ec"]
    command:
      - |
        cd /var/lib/stentor
        [ -e cluster ] || stentor cluster init cluster --member a --member b --member c
        [ -e stentor.toml ] || stentor init --folder . example.org
        [ -s database.password ] || (umask 077 && head -c 24 /dev/urandom | base64 >database.password)

  # Every user of this machine can reach the database, so it has a password.
  database:
    # A newer major version cannot open the data of an existing volume.
    image: postgres:17
    environment: { POSTGRES_USER: stentor, POSTGRES_PASSWORD_FILE: /shared/database.password }
    depends_on:
      shared: { condition: service_completed_successfully }
    volumes: ["shared:/shared:ro", "database:/var/lib/postgresql/data"]
    networks: { default: { ipv4_address: 172.30.52.2 } }
    restart: unless-stopped
    healthcheck: { test: ["CMD", "pg_isready", "--username", "stentor"], interval: 2s, retries: 30 }

  a:
    <<: *member
    environment:
      <<: *settings
      STENTOR__CLUSTER__NAME: a
      STENTOR__CLUSTER__LINK: 172.30.52.11:5280
      STENTOR__CLUSTER__GOSSIP: 172.30.52.11:5281
      STENTOR__CLUSTER__CERTIFICATE: cluster/a.crt
      STENTOR__CLUSTER__KEY: cluster/a.key
      STENTOR__WEB__PUBLIC_URL: https://example.org:5443
    networks: { default: { ipv4_address: 172.30.52.11 } }
    ports: ["5222:5222", "5443:5443"]
    volumes: ["shared:/shared:ro", "member-a:/var/lib/stentor", "uploads:/srv/uploads"]

  b:
    <<: *member
    environment:
      <<: *settings
      STENTOR__CLUSTER__NAME: b
      STENTOR__CLUSTER__LINK: 172.30.52.12:5280
      STENTOR__CLUSTER__GOSSIP: 172.30.52.12:5281
      STENTOR__CLUSTER__CERTIFICATE: cluster/b.crt
      STENTOR__CLUSTER__KEY: cluster/b.key
      STENTOR__WEB__PUBLIC_URL: https://example.org:5543
    networks: { default: { ipv4_address: 172.30.52.12 } }
    ports: ["5322:5222", "5543:5443"]
    volumes: ["shared:/shared:ro", "member-b:/var/lib/stentor", "uploads:/srv/uploads"]

  c:
    <<: *member
    environment:
      <<: *settings
      STENTOR__CLUSTER__NAME: c
      STENTOR__CLUSTER__LINK: 172.30.52.13:5280
      STENTOR__CLUSTER__GOSSIP: 172.30.52.13:5281
      STENTOR__CLUSTER__CERTIFICATE: cluster/c.crt
      STENTOR__CLUSTER__KEY: cluster/c.key
      STENTOR__WEB__PUBLIC_URL: https://example.org:5643
    networks: { default: { ipv4_address: 172.30.52.13 } }
    ports: ["5422:5222", "5643:5443"]
    volumes: ["shared:/shared:ro", "member-c:/var/lib/stentor", "uploads:/srv/uploads"]

networks:
  default:
    ipam: { config: [{ subnet: 172.30.52.0/24 }] }

# Compose takes a name of one letter for a drive of Windows.
volumes:
  shared:
  database:
  uploads:
  member-a:
  member-b:
  member-c:
