/** No code of a dependency may run in a job that has the signing key. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { ROOT } from './tiers.ts';

interface Job {
  readonly steps: readonly { uses?: string; run?: string; with?: object }[];
}

const SIGNER = 'scripts/sign-release.ts';
const INSTALLERS = /\b(npm|npx|yarn|pnpm|corepack|pip3?|apt|apt-get|dpkg|micromamba|docker|make|curl|wget|bash|sh)\b/;

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');
const workflowOf = (path: string) => parse(read(path)) as { jobs: Record<string, Job> };

it('only the signing job has a secret or the environment of the key', () => {
  const places = globSync('.github/workflows/*', { cwd: ROOT }).flatMap((path) => {
    const { jobs, ...workflow } = workflowOf(path);
    return Object.entries({ workflow, ...jobs })
      .filter(([, part]) => /\bsecrets\b|"environment":(\{"name":)?"release"/.test(JSON.stringify(part)))
      .map(([name]) => `${path} ${name}`);
  });
  expect(places).toEqual(['.github/workflows/release.yml sign']);
});

it("the signing job installs nothing, and runs only GitHub's actions and the signer", () => {
  const { steps, ...job } = workflowOf('.github/workflows/release.yml').jobs['sign']!;
  expect(Object.keys(job)).toEqual(['needs', 'runs-on', 'environment', 'timeout-minutes']);
  const actions = new Map(steps.flatMap((step) => (step.uses ? [[step.uses.split('@')[0], step.with] as const] : [])));
  expect([...actions.keys()]).toEqual(
    ['checkout', 'setup-node', 'download-artifact', 'upload-artifact', 'upload-pages-artifact'].map(
      (name) => `actions/${name}`,
    ),
  );
  // The build job can write to the cache, and its artifact must not replace the checkout's scripts.
  expect(actions.get('actions/setup-node')).toEqual({ 'node-version': 24, 'package-manager-cache': false });
  expect(actions.get('actions/download-artifact')).toEqual({ name: 'unsigned', path: 'dist/unsigned' });
  const script = steps.map(({ run = '' }) => run).join('\n');
  expect(script).not.toMatch(INSTALLERS);
  expect(script.match(/\bnode \S+|\S*scripts\/\S+/g)).toEqual([`node ${SIGNER}`]);
});

it('the signer imports no dependency, and starts no installer', () => {
  const files = new Set([SIGNER]);
  for (const file of files) {
    const source = read(file);
    for (const [, name = ''] of source.matchAll(/\b(?:from|import) ?\(?'([^']+)'/g)) {
      if (name.startsWith('.')) files.add(join(dirname(file), name));
      else expect(name, file).toMatch(/^node:/);
    }
    for (const [, program] of source.matchAll(/\b(?:run\(\s*[^,]+,|spawnSync\()\s*'([^']+)'/g))
      expect(['gpg', 'sha256sum', 'apt-ftparchive'], file).toContain(program);
  }
  expect(files).toContain('scripts/release/signing.ts');
});
