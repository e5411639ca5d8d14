/** prom-client declares only its main module; prometheus.ts gives these their types. */
declare module 'prom-client/lib/*' {
  const implementation: unknown;
  export default implementation;
}
