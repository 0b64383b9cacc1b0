import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { SEED } from './support/seed.ts';
import { LONG_TOOLS } from './support/tools.ts';
import { FAST, LONG, LONG_ON_CEPH, NEEDS_HOST, ROOT, SYSTEM, SYSTEM_ON_CEPH } from './tiers.ts';

const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');

it('every test file is in a tier, and CI runs none twice', () => {
  const inCi = [...FAST, ...SYSTEM, ...SYSTEM_ON_CEPH];
  expect(new Set([...inCi, ...LONG, ...LONG_ON_CEPH])).toEqual(new Set(globSync('test/**/*.test.ts', { cwd: ROOT })));
  expect(inCi).toHaveLength(new Set(inCi).size);
});

it('no file of the fast tier needs root, a system tool or a download', () => {
  expect(FAST.filter((file) => NEEDS_HOST.test(read(file)))).toEqual([]);
});

it('no test or benchmark names the commit of a release before 0.7.0, so none can build one', () => {
  const commits = /\b(65dc588|59e6b8d|50a6b2f|f72f27c|1ebcecc|8542c51)/;
  const files = globSync('{bench,chaos,test}/**/*.{ts,tsx,js,sh,py}', { cwd: ROOT });
  expect(files.filter((file) => commits.test(read(file)))).toEqual(['test/tiers.test.ts']);
});

it('CI has a scenario for each feature folder of test/e2e, and for each platform', () => {
  const inCi = [...SYSTEM, ...SYSTEM_ON_CEPH].filter((file) => /^ *(it|daemonTest)[.(]/m.test(read(file)));
  const folders = new Set(globSync('test/e2e/*/*.test.ts', { cwd: ROOT }).map((file) => `${dirname(file)}/`));
  folders.delete('test/e2e/soak/');
  const named = [
    'manual/readme',
    'manual/guides',
    ...['csi', 'ganeti', 'qemu', 'vlmc'].map((name) => `platforms/${name}`),
  ];
  const prefixes = [...folders, ...named.map((name) => `test/e2e/${name}`)];
  expect(prefixes.filter((prefix) => !inCi.some((file) => file.startsWith(prefix)))).toEqual([]);
});

it('no file of the system tier names a tool that CI does not install', () => {
  const longTool = new RegExp(`(requireTools\\(|TOOLS = )[^)\\]]*'(${LONG_TOOLS.join('|')})'`);
  expect([...SYSTEM, ...SYSTEM_ON_CEPH].filter((file) => longTool.test(read(file)))).toEqual([]);
});

it('the shortcut for equal buffers accepts no others', () => {
  expect({ data: Buffer.of(1, 2) }).toEqual({ data: Buffer.of(0, 1, 2).subarray(1) });
  for (const other of [Buffer.of(1, 3), Buffer.of(1), Uint8Array.of(1, 2)]) expect(Buffer.of(1, 2)).not.toEqual(other);
});

it('property tests use the seed of the run', () => {
  expect(fc.sample(fc.integer(), 20)).toEqual(fc.sample(fc.integer(), { numRuns: 20, seed: SEED }));
});
