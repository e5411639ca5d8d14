/** Locates this program for a systemd unit, whose dynamic user sees only part of the file system. */

export interface Installation {
  /** The command that starts this program, without a shell and its search path. */
  readonly program: readonly string[];
  /** The paths that the program needs in home or temporary directories, which systemd hides. */
  readonly hiddenPaths: readonly string[];
}

const isHidden = (path: string): boolean => /^\/(home|root|run\/user|tmp|var\/tmp)\//.test(path);

export function findInstallation({
  node,
  script,
}: {
  readonly node: string;
  readonly script: string;
}): Installation {
  const { existsSync, realpathSync } = process.getBuiltinModule('node:fs');
  const { join } = process.getBuiltinModule('node:path');
  const target = realpathSync(script);
  // Dependencies can be anywhere below the outermost node_modules. In a git clone, use its root.
  const modules = /^.*?\/node_modules(?=\/)/.exec(target)?.[0] ?? join(target, '../../..');
  // Some builds of Node load shared libraries from the `lib` folder next to their `bin`.
  const libraries = [join(node, '../../lib')].filter((path) => existsSync(path));
  return {
    // Prefer the script's symlink, which survives upgrades, unless systemd hides it or its target.
    program: [node, isHidden(script) || isHidden(target) ? target : script],
    hiddenPaths: [node, ...libraries, modules].filter(isHidden),
  };
}
