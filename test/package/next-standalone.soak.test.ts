/** The Next.js example as a container has it: a standalone build, away from its project. */
import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freePort } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { NewProject } from './new-project.ts';

test('a standalone build opens the store, and comes back from its bucket', async () => {
  const [project, image] = [new NewProject(), new NewProject()];
  onTestFinished(() => image.remove());
  onTestFinished(() => project.remove());
  vi.stubEnv('NEXT_TELEMETRY_DISABLED', '1');
  const file = (name: string) => join(project.folder, name);
  cpSync(new URL('../../examples/next', import.meta.url), project.folder, { recursive: true });
  const { dependencies } = JSON.parse(readFileSync(file('package.json'), 'utf8'));
  project.installPackage(...Object.entries(dependencies).map((each) => each.join('@')));
  const config = readFileSync(file('next.config.mjs'), 'utf8');
  writeFileSync(file('next.config.mjs'), config.replace('{', "{ output: 'standalone',"));
  project.run(process.execPath, [project.tool('next', 'dist', 'bin', 'next'), 'build']);
  const cwd = join(image.folder, 'app');
  renameSync(file('.next/standalone'), cwd);
  project.remove();
  for (const visits of [1, 2]) {
    const PORT = String(await freePort());
    const env = { PORT, HOSTNAME: '127.0.0.1', NEXT_MANUAL_SIG_HANDLE: 'true' };
    const server = new Program('next', join(cwd, 'server.js'), [], 'Ready', { cwd, env });
    onTestFinished(async () => void (await server.end('SIGKILL')));
    await server.ready();
    const page = await (await fetch(`http://127.0.0.1:${PORT}`)).text();
    expect(page, server.log).toContain(`visits: ${visits}`);
    expect(await server.end('SIGTERM')).toBe(0);
    rmSync(join(cwd, 'data'), { recursive: true });
  }
});
