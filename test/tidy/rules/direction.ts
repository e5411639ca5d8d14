/** Import rules: the order of the layers, and where external modules may be imported. */
import { edgesOf } from '../graph.ts';
import { adaptersMayImport, layerOf, mayImport, storeLayerOf, storeLayers } from '../layers.ts';
import { isSource, isTest, type Project, syntaxOf } from '../project.ts';

/** A layer may import only lower layers. */
export function direction(project: Project): string[] {
  return [...project.files.keys()].filter(isSource).flatMap((path) => {
    const layer = layerOf(path) ?? '';
    const allowed = mayImport[layer];
    if (allowed === undefined) return [`${path}:1 "${layer}" is not a known layer`];
    return edgesOf(project, path).flatMap(({ to, line }) => {
      const other = layerOf(to);
      if (other === undefined) return [`${path}:${line} src/ imports ${to}, which is outside it`];
      if (!project.files.has(to)) return [`${path}:${line} there is no ${to}`];
      if (isTest(to)) return [`${path}:${line} product code imports a test, ${to}`];
      const isSimEntryPoint =
        path === `src/${other}.ts` && (other === 'sim' || other === 'testing');
      if (other === layer || allowed.includes(other) || isSimEntryPoint) return [];
      return [`${path}:${line} ${layer} may not import ${other} (${to})`];
    });
  });
}

/** A folder of src/store/ may import only earlier ones. */
export function storeDirection(project: Project): string[] {
  return [...project.files.keys()].filter(isSource).flatMap((path) => {
    const layer = storeLayerOf(path);
    if (layer === undefined) return [];
    const rank = storeLayers.indexOf(layer);
    if (rank < 0) return [`${path}:1 "${layer}" is not a known layer of the store`];
    return edgesOf(project, path)
      .filter(({ to }) => storeLayers.indexOf(storeLayerOf(to) ?? '') > rank)
      .map(({ to, line }) => `${path}:${line} store/${layer} may not import ${to}`);
  });
}

/** An adapter imports only the listed modules of the store. */
export function adapterImports(project: Project): string[] {
  return [...project.files.keys()]
    .filter((path) => isSource(path) && layerOf(path) === 'adapters')
    .flatMap((path) =>
      edgesOf(project, path)
        .filter(({ to }) => layerOf(to) === 'store' && !mayAdapterImport(path, to))
        .map(({ to, line }) => `${path}:${line} this adapter may not import ${to}`),
    );
}

function mayAdapterImport(path: string, to: string): boolean {
  const { all, [path.split('/')[2]!]: own = [] } = adaptersMayImport;
  return [...all!, ...own].some((name) => to === `src/store/${name}.ts`);
}

/**
 * Only src/platform/ imports Node modules, imported packages must be runtime dependencies, and the
 * package never imports itself by name.
 */
export function outsideImports(project: Project): string[] {
  const { dependencies: always, optionalDependencies: optional } = project.manifest;
  const dependencies = Object.keys({
    ...always,
    ...optional,
    ...project.manifest.peerDependencies,
  });
  return [...project.files.keys()].filter(isSource).flatMap((path) =>
    syntaxOf(project, path).imports.flatMap(({ specifier, line }) => {
      if (specifier.startsWith('.')) return [];
      if (specifier.startsWith('node:')) {
        if (layerOf(path) === 'platform') return [];
        return [`${path}:${line} ${specifier} may be imported in src/platform/ only`];
      }
      const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
      if (name === 'quorate') return [`${path}:${line} imports its own package by name`];
      if (dependencies.includes(name)) return [];
      return [`${path}:${line} ${name} is not among the dependencies of package.json`];
    }),
  );
}

/** The programs in systems/ import only public entry points, by the package's name. */
export function systemsUseEntryPoints(project: Project): string[] {
  return [...project.files.keys()]
    .filter((path) => path.startsWith('systems/') && path.endsWith('.ts'))
    .flatMap((path) =>
      edgesOf(project, path).flatMap(({ to, line }) => {
        const named = syntaxOf(project, path).imports.some(
          (each) => each.line === line && each.specifier.startsWith('quorate'),
        );
        const inside = to.startsWith('systems/') || (isTest(path) && to.startsWith('test/'));
        return named || inside ? [] : [`${path}:${line} bypasses the entry points to import ${to}`];
      }),
    );
}
