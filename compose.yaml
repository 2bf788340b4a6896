# One server. Put your domain below, then:
#
#     docker compose up --detach
#     docker compose exec server stentor user create juliet@example.org
#
# The volume `stentor` also has the settings and certificates. docs/container.md explains how to change them.
services:
  server:
    build: .
    image: stentor
    # Build the image if it is missing. Otherwise Compose first looks for that name in a public registry.
    pull_policy: never
    environment:
      STENTOR_DOMAIN: example.org
      # With an external database, remove the # from this line to get nightly backups.
      #STENTOR__BACKUPS__FOLDER: /var/backups/stentor
      # For the console and the API on this machine, remove the # from these two lines, and from the last port.
      #STENTOR__ADMIN__LISTEN: '["0.0.0.0:5281"]'
      #STENTOR__ADMIN__PUBLIC_URL: https://127.0.0.1:5281
      # For calls, remove the # from this line, and add `--profile calls` before `up`. Behind NAT, also from the next two.
      #STENTOR_COTURN_CONFIG: /srv/coturn/turnserver.conf
      #STENTOR_PUBLIC_IP: 192.0.2.10
      #STENTOR_PRIVATE_IP: 10.0.0.5
    ports:
      # Clients, other servers, and files and browsers.
      - "5222:5222"
      - "5223:5223"
      - "5269:5269"
      - "5270:5270"
      - "5443:5443"
      #- "127.0.0.1:5281:5281"
    volumes: ["stentor:/var/lib/stentor", "backups:/var/backups/stentor", "coturn:/srv/coturn"]
    restart: unless-stopped
    stop_grace_period: 30s
    # By default, Docker never shortens a log.
    logging: &logging
      driver: json-file
      options: { max-size: 10m, max-file: "5" }

  # The STUN and TURN server for calls. docs/calls.md lists its ports.
  coturn:
    profiles: [calls]
    image: coturn/coturn:4
    # Publishing 16,000 relay ports one by one would be too slow.
    network_mode: host
    # The server's user, who alone may read the configuration.
    user: "5222:5222"
    command: ["-c", "/srv/coturn/turnserver.conf", "--pidfile="]
    volumes: ["coturn:/srv/coturn:ro"]
    depends_on:
      server: { condition: service_healthy }
    restart: unless-stopped
    logging: *logging

# Without IPv6 in the network, all IPv6 clients seem to come from one address, and share its limits.
# If the host's kernel has no IPv6, delete this section.
networks:
  default:
    enable_ipv6: true
    # A private subnet (RFC 4193). Docker before version 27 cannot choose one.
    ipam: { config: [{ subnet: "fd6b:93c1:5222::/64" }] }

volumes:
  stentor:
  backups:
  coturn:
