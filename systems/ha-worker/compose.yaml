# docker compose -f systems/ha-worker/compose.yaml up --build
# Three copies; their services listen on http://localhost:8081, 8082 and 8083.
x-copy: &copy
  build:
    context: ../..
    dockerfile: systems/ha-worker/Dockerfile
  init: true
  stop_grace_period: 15s
  restart: on-failure
x-environment: &environment
  ETCD_INITIAL_CLUSTER: a=http://a:2380,b=http://b:2380,c=http://c:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380

services:
  a:
    <<: *copy
    command: ["--http", "0.0.0.0:8080"]
    environment:
      <<: *environment
      ETCD_NAME: a
      ETCD_ADVERTISE_CLIENT_URLS: http://a:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://a:2380
    volumes: ["a:/data"]
    ports: ["127.0.0.1:8081:8080"]
  b:
    <<: *copy
    command: ["--http", "0.0.0.0:8080"]
    environment:
      <<: *environment
      ETCD_NAME: b
      ETCD_ADVERTISE_CLIENT_URLS: http://b:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://b:2380
    volumes: ["b:/data"]
    ports: ["127.0.0.1:8082:8080"]
  c:
    <<: *copy
    command: ["--http", "0.0.0.0:8080"]
    environment:
      <<: *environment
      ETCD_NAME: c
      ETCD_ADVERTISE_CLIENT_URLS: http://c:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://c:2380
    volumes: ["c:/data"]
    ports: ["127.0.0.1:8083:8080"]

volumes: { a: {}, b: {}, c: {} }
