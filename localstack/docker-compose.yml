# The examples on LocalStack, for machines with Docker. This file is untested. Pack the functions first, for Linux:
#
#   export ARCH=x86_64
#   make package ARGS="--examples --arch $ARCH" && docker compose -f localstack/docker-compose.yml up
#
# ARCH is arm64 on Apple silicon and Graviton, else x86_64 (the default).
services:
  postgres:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: inbox
    ports: ["127.0.0.1:5432:5432"]
    volumes:
      - ./databases.sh:/docker-entrypoint-initdb.d/databases.sh:ro
      - ../examples:/examples:ro
    healthcheck:
      # Over TCP: during its first start the server listens on its socket only.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres]
      interval: 1s
      timeout: 3s
      retries: 60

  localstack:
    # The last release that runs without an account.
    image: localstack/localstack:4.14.0
    depends_on:
      postgres: { condition: service_healthy }
    environment:
      SERVICES: sqs,lambda,iam,logs,sts
      DISABLE_EVENTS: "1"
      # Functions run in containers beside this one, and reach Postgres in the same network.
      LAMBDA_DOCKER_NETWORK: lambda-inbox
      LAMBDA_INBOX_FUNCTIONS: /functions
      LAMBDA_INBOX_DATABASES: postgres://postgres:inbox@postgres:5432
    ports: ["127.0.0.1:4566:4566"]
    volumes:
      - ./ready.d:/etc/localstack/init/ready.d:ro
      - ../target/functions/${ARCH:-x86_64}:/functions:ro
      - /var/run/docker.sock:/var/run/docker.sock

networks:
  default:
    name: lambda-inbox
