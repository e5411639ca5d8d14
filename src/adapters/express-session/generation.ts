/** From 11.2, `@fastify/session` regenerates a field of the session instead of its id. */

export function generationOf(session: unknown, id: string): unknown {
  return Object(session).__fastifySessionMetadata?.generation ?? id;
}
