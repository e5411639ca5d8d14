/** Development uses the latest release of Node 26. The package must also work on the first. */
import { afterAll, it } from 'vitest';
import { NewProject } from './new-project.ts';
import { node, oldestNodeVersion } from './runtimes.ts';
import { smoke } from './smoke.ts';

const project = new NewProject();
afterAll(() => project.remove());

it('passes the smoke test', () => {
  project.installPackage();
  return smoke(project, node(project, oldestNodeVersion));
});
