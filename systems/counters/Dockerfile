# Built from the root of the repository: docker build -f systems/counters/Dockerfile .
FROM node:26-slim AS build
WORKDIR /quorate
COPY . .
RUN npm ci --ignore-scripts && npx tsc -p tsconfig.build.json && npm prune --omit=dev --ignore-scripts

FROM node:26-slim
WORKDIR /quorate
COPY --from=build /quorate/package.json ./
COPY --from=build /quorate/node_modules ./node_modules
COPY --from=build /quorate/dist ./dist
RUN mkdir /data && chown node:node /data
USER node
VOLUME /data
EXPOSE 7001 8080
ENTRYPOINT ["node", "dist/systems/counters/main.js", "--data", "/data"]
