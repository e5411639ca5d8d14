# Built from the root of the repository: docker build -f systems/one-value/Dockerfile .
FROM node:26-slim AS build
WORKDIR /quorate
COPY . .
RUN npm ci --ignore-scripts && npx tsc -p tsconfig.build.json

FROM node:26-slim
WORKDIR /quorate
COPY --from=build /quorate/package.json ./
COPY --from=build /quorate/dist ./dist
USER node
EXPOSE 8080 7946/tcp 7946/udp
CMD ["node", "dist/systems/one-value/main.js"]
