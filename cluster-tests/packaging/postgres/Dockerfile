# Stands in for the official image of PostgreSQL, with the variables that compose.cluster.yaml sets.
FROM localhost/postgres
COPY start /
ENTRYPOINT ["/start"]
