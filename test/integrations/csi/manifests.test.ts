/** Checks the manifests against the Kubernetes API types, and against the driver that they start. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Deployment } from 'kubernetes-types/apps/v1.d.ts';
import type { CSIDriver } from 'kubernetes-types/storage/v1.d.ts';
import { expect, it } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { LAUNCHER, runToEnd } from '../../../chaos/process/programs.ts';
import { DRIVER_NAME } from '../../../src/integrations/csi/identity.ts';
import { longOnly } from '../../support/long-only.ts';
import { problemsOf, type Resource } from './resource-types.ts';

const DIRECTORY = join(import.meta.dirname, '../../../kubernetes');

/** The files that `kubectl apply --recursive -f` reads. */
const resources = globSync('**/*.{yaml,yml,json}', { cwd: DIRECTORY })
  .sort()
  .flatMap((file) =>
    parseAllDocuments(readFileSync(join(DIRECTORY, file), 'utf8')).map((document) => document.toJS() as Resource),
  );
/** Custom resources have no built-in Kubernetes types. */
const known = resources.filter(({ kind }) => kind !== 'VolumeSnapshotClass');

longOnly(it)('match the Kubernetes API types', async () => {
  expect(known.length).toBeGreaterThan(10);
  expect(await problemsOf(known)).toBe('');
  const [driver] = known as [Resource];
  expect(await problemsOf([{ ...driver, spec: { attachRequired: 'yes' } }])).toContain(
    "Type 'string' is not assignable to type 'boolean",
  );
  expect(await problemsOf([{ ...driver, spec: { attachRequird: true } }])).toContain(
    `'"attachRequird"' does not exist`,
  );
});

it("use the driver's name and only options that it supports", async () => {
  const named = resources.map(
    (each) =>
      each['provisioner'] ??
      each['driver'] ??
      (each.kind === 'CSIDriver' ? (each as unknown as CSIDriver).metadata?.name : undefined),
  );
  expect(new Set(named.filter((name) => name !== undefined))).toEqual(new Set([DRIVER_NAME]));
  const text = readFileSync(join(DIRECTORY, 'driver.yaml'), 'utf8');
  const lines = [...text.matchAll(/archipelago, csi\]\n\s+args: \[(.*)\]/g)].map((match) =>
    (match[1] as string).split(', '),
  );
  expect(lines).toHaveLength(2);
  for (const options of lines) {
    const { stderr } = await runToEnd(process.execPath, [LAUNCHER, 'csi', ...options, '--help']);
    expect(stderr).toBe('');
  }
});

it('let the controller be updated without a spare host, and admit privileged pods', () => {
  expect(resources.find(({ kind }) => kind === 'Deployment')).toMatchObject({
    spec: { strategy: { type: 'Recreate' } },
  });
  const labels = { 'pod-security.kubernetes.io/enforce': 'privileged' };
  expect(resources.find(({ kind }) => kind === 'Namespace')).toMatchObject({ metadata: { labels } });
});

it('stop each sidecar that holds a lease when its node is down, and never ignore a VolumeAttributesClass', () => {
  const { containers } = (resources.find(({ kind }) => kind === 'Deployment') as Deployment).spec!.template.spec!;
  const probe = { httpGet: { port: 9808 } };
  expect(containers.filter(({ args }) => args!.includes('--leader-election'))).toMatchObject(
    Array(4).fill({ startupProbe: probe, livenessProbe: probe }),
  );
  const argumentsOf = (container: string) => containers.find(({ name }) => name === container)!.args;
  expect(argumentsOf('health')).toContain('--http-endpoint=:9808');
  expect(argumentsOf('provisioner')).toContain('--feature-gates=VolumeAttributesClass=true');
  // With the gate, the resizer would watch a resource that Kubernetes lacks before 1.34.
  expect(argumentsOf('resizer')!.join()).not.toContain('VolumeAttributesClass');
});

it('turn on group snapshots only in a component, which patches the snapshotter', () => {
  const { containers } = (resources.find(({ kind }) => kind === 'Deployment') as Deployment).spec!.template.spec!;
  const place = containers.findIndex(({ name }) => name === 'snapshotter');
  expect(JSON.stringify(resources)).not.toMatch(/groupsnapshot/i);
  expect(readFileSync(join(DIRECTORY, 'group-snapshots/Kustomization'), 'utf8')).toContain(
    `/containers/${place}/args/-, value: --feature-gates=CSIVolumeGroupSnapshot=true`,
  );
});

it('pass trims on and reserve an existing volume for its claim, in the guide too', () => {
  const examples = blocksOf('docs/guides/kubernetes.md', 'yaml').flatMap((text) =>
    parseAllDocuments(text).map((document) => document.toJS() as Resource),
  );
  const all = Object.groupBy([...resources, ...examples], ({ kind }) => kind);
  expect(all['StorageClass']).toMatchObject(Array(2).fill({ mountOptions: ['discard'] }));
  expect(all['PersistentVolume']).toMatchObject(
    [{ name: 'store' }, { name: 'web' }].map((claimRef) => ({ spec: { claimRef } })),
  );
});
