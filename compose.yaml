# One server. Put your domain below, then:
#
#     docker compose up --detach
#     docker compose exec server stentor user add juliet@example.org
#
# The volume also has the settings and certificates. docs/container.md explains how to change them.
services:
  server:
    build: .
    image: stentor
    environment:
      STENTOR_DOMAIN: example.org
    # Clients, other servers, and files and browsers.
    ports: ["5222:5222", "5223:5223", "5269:5269", "5270:5270", "5443:5443"]
    volumes: ["stentor:/var/lib/stentor"]
    restart: unless-stopped
    stop_grace_period: 30s

volumes:
  stentor:
