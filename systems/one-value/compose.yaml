# docker compose -f systems/one-value/compose.yaml up --build
# Four members; each joins the one before. The first listens on http://localhost:8081.
x-member: &member
  build:
    context: ../..
    dockerfile: systems/one-value/Dockerfile
  init: true
  stop_grace_period: 15s

services:
  one:
    <<: *member
    environment: { NODE_NAME: one, ADVERTISE_ADDR: one }
    ports: ["127.0.0.1:8081:8080"]
  two:
    <<: *member
    environment: { NODE_NAME: two, ADVERTISE_ADDR: two, CLUSTER_ADDR: one }
    depends_on: [one]
    ports: ["127.0.0.1:8082:8080"]
  three:
    <<: *member
    environment: { NODE_NAME: three, ADVERTISE_ADDR: three, CLUSTER_ADDR: two }
    depends_on: [two]
    ports: ["127.0.0.1:8083:8080"]
  four:
    <<: *member
    environment: { NODE_NAME: four, ADVERTISE_ADDR: four, CLUSTER_ADDR: three }
    depends_on: [three]
    ports: ["127.0.0.1:8084:8080"]
