# docker compose -f systems/kv-rest/compose.yaml up --build
# Three members; two join through the first, which listens on http://localhost:9091.
x-member: &member
  build:
    context: ../..
    dockerfile: systems/kv-rest/Dockerfile
  init: true
  stop_grace_period: 15s
  restart: on-failure

services:
  one:
    <<: *member
    command: ["-raft", "one:8080", "-api", "one:9090"]
    volumes: ["one:/data"]
    ports: ["127.0.0.1:9091:9090"]
  two:
    <<: *member
    command: ["-raft", "two:8080", "-api", "two:9090", "-join", "one:8080"]
    volumes: ["two:/data"]
    ports: ["127.0.0.1:9092:9090"]
  three:
    <<: *member
    command: ["-raft", "three:8080", "-api", "three:9090", "-join", "one:8080"]
    volumes: ["three:/data"]
    ports: ["127.0.0.1:9093:9090"]

volumes: { one: {}, two: {}, three: {} }
