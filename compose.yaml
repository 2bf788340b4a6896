# One server. Put your domain below, then:
#
#     docker compose up --detach
#     docker compose exec server stentor user create juliet@example.org
#
# The volume also has the settings and certificates. docs/container.md explains how to change them.
services:
  server:
    build: .
    image: stentor
    environment:
      STENTOR_DOMAIN: example.org
      # For the console and the API on this machine, remove the # from these two lines, and from the last port.
      #STENTOR__ADMIN__LISTEN: '["0.0.0.0:5281"]'
      #STENTOR__ADMIN__PUBLIC_URL: https://127.0.0.1:5281
    ports:
      # Clients, other servers, and files and browsers.
      - "5222:5222"
      - "5223:5223"
      - "5269:5269"
      - "5270:5270"
      - "5443:5443"
      #- "127.0.0.1:5281:5281"
    volumes: ["stentor:/var/lib/stentor"]
    restart: unless-stopped
    stop_grace_period: 30s

volumes:
  stentor:
