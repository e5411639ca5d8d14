/** Rules against import cycles and unused files. */
import { cycles, edgesOf, reachable, sourcesOf } from '../graph.ts';
import { layerOf, underConstruction } from '../layers.ts';
import { isModule, isSource, isTest, type Project } from '../project.ts';

/** The browser entry points, which ship bundled with everything they import. */
const pages = ['web/main.tsx', 'web/lab/main.tsx'];

/** No import cycles. Type imports count, because a cycle of types is one concept split in two. */
export function noCycles(project: Project): string[] {
  const paths = [...project.files.keys()].filter(isModule);
  return cycles(project, paths).map((cycle) => `${cycle[0]}:1 a cycle: ${cycle.join(' → ')}`);
}

/**
 * Every file is reachable: those in src/ from an entry point or a program of the package (not only
 * from tests), and those in test/, bench/, systems/ and scripts/ from something runnable. Layers
 * under construction are exempt until their entry point exists.
 */
export function noDeadFiles(
  project: Project,
  exceptions: Readonly<Record<string, readonly string[]>> = underConstruction,
): string[] {
  const paths = [...project.files.keys()].filter(isModule);
  const { exports: entryPoints = {}, bin = {}, scripts = {} } = project.manifest;
  const shipped = [
    ...Object.values(entryPoints).flatMap(sourcesOf),
    ...Object.values(bin).flatMap(sourcesOf),
    ...project.programs.filter((path) => path.startsWith('src/')),
    ...pages.filter((path) => project.files.has(path)),
  ];
  const alive = reachable(project, shipped);
  const started = paths.filter(
    (path) =>
      isTest(path) ||
      project.programs.includes(path) ||
      /^(bench|systems\/[^/]+)\/[^/]+\.ts$/.test(path) ||
      // Example applications, which users copy and run elsewhere.
      path.startsWith('examples/') ||
      // Declarations, which only the compiler reads.
      /^types\/[^/]+\.d\.ts$/.test(path) ||
      // How the pages are bundled.
      /^web\/([^/]+\/)?vite\.config\.ts$/.test(path) ||
      // Measured processes are started by their path.
      /^bench\/[^/]+\/worker\.ts$/.test(path) ||
      !path.includes('/') ||
      Object.values(scripts).some((command) => command.includes(path)),
  );
  const aliveOutside = reachable(project, [...started, ...shipped]);

  const dead = paths.filter((path) =>
    isSource(path) ? !alive.has(path) : !aliveOutside.has(path),
  );
  const missingEntryPoints = Object.keys(exceptions).filter(
    (entryPoint) => !project.files.has(entryPoint),
  );
  const exemptLayers = new Set(
    missingEntryPoints.flatMap((entryPoint) => exceptions[entryPoint] ?? []),
  );
  return [
    ...dead
      .filter((path) => !exemptLayers.has(layerOf(path) ?? ''))
      .map((path) => `${path}:1 ${deadBecause(path, aliveOutside)}`),
    ...Object.keys(exceptions)
      .filter((entryPoint) => project.files.has(entryPoint))
      .map(
        (entryPoint) =>
          `test/tidy/layers.ts:1 ${entryPoint} exists: remove it from underConstruction`,
      ),
  ];
}

function deadBecause(path: string, reachedByTests: ReadonlySet<string>): string {
  return reachedByTests.has(path) ? 'only tests need this file' : 'nothing needs this file';
}

/** A relative import names an existing file, including its extension. */
export function importsResolve(project: Project): string[] {
  return [...project.files.keys()].filter(isModule).flatMap((path) =>
    edgesOf(project, path)
      .filter(({ to }) => !project.files.has(to))
      .map(({ to, line }) => `${path}:${line} there is no ${to}`),
  );
}
