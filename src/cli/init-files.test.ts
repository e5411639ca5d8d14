/** What `quorate init` prints must work where it is used. */
import fs from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { composeFile, dockerfile, kubernetesFile, systemdUnit } from './init-files.ts';
import { findInstallation } from './installation.ts';

const deployed = {
  name: undefined,
  members: 3,
  image: undefined,
  urls: undefined,
  program: [],
  hiddenPaths: [],
};
afterEach(() => void vi.restoreAllMocks());

test.each(['123', '1e3', '1e', 'true', 'no', 'null'])(
  'the name %s stays a string in YAML',
  (name) => {
    for (const file of [composeFile, kubernetesFile]) {
      const read = (name: string): string =>
        JSON.stringify(
          parseAllDocuments(file({ ...deployed, name }), { version: '1.1' }).map((each) =>
            each.toJS(),
          ),
        );
      expect(read(name)).toBe(read('placeholder').replaceAll('placeholder', name));
    }
  },
);

test('the Dockerfile copies tarball dependencies before it runs npm ci', () => {
  expect(dockerfile(deployed)).toMatch(/^COPY .*\*\.tgz.*\nRUN npm ci/m);
});

test('the Kubernetes manifest sets imagePullPolicy to IfNotPresent, so that a locally built image is used', () => {
  const { spec } = parseAllDocuments(kubernetesFile(deployed)).at(-1)!.toJS();
  expect(spec.template.spec.containers[0].imagePullPolicy).toBe('IfNotPresent');
});

test('a systemd unit bind-mounts Node and the package only if they are installed in a directory that ProtectHome hides', () => {
  const unit = (root: string): string => {
    vi.spyOn(fs, 'realpathSync').mockReturnValue(
      `${root}/my app/node_modules/quorate/dist/cli/main.js`,
    );
    const installation = findInstallation({
      node: `${root}/node/bin/node`,
      script: `${root}/bin/quorate`,
    });
    return systemdUnit({ ...deployed, ...installation });
  };
  expect(unit('/run/user/1000').split('\n')).toEqual(
    expect.arrayContaining([
      'ExecStart=/run/user/1000/node/bin/node "/run/user/1000/my app/node_modules/quorate/dist/cli/main.js" serve',
      'ProtectHome=tmpfs',
      'BindReadOnlyPaths=/run/user/1000/node/bin/node',
      'BindReadOnlyPaths="/run/user/1000/my app/node_modules"',
    ]),
  );
  expect(unit('/opt')).toContain('/opt/bin/quorate serve');
  expect(unit('/opt')).not.toContain('BindReadOnlyPaths');
});
