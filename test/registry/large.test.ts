/** A registry with more records than one slice, one merge or one page holds. */
import { beforeAll, expect, it } from 'vitest';
import { ACCOUNT_LABEL, type VolumeId } from '../../src/base/index.ts';
import type { Identity } from '../../src/objects/index.ts';
import { encodeEntry, keyOf } from '../../src/registry/entries.ts';
import { Registry, type StoredEntry } from '../../src/registry/index.ts';
import { snapshotPage, snapshotTotals } from '../../src/services/accounts/snapshots.ts';
import { SnapshotObjects, type SnapshotObjectsOptions } from '../../src/services/disk-objects/snapshot-objects.ts';
import { candidatesOf } from '../../src/services/volumes/filters.ts';
import { RegistryHarness } from './harness.ts';

const COUNT = 4500;
const NAMES = Array.from({ length: COUNT }, (_, place) => `s${place}`);
const registry = new Registry();
let entries: StoredEntry[];

beforeAll(() => {
  const template = new RegistryHarness().create('template');
  entries = NAMES.map((name, place) => {
    const labels = { [ACCOUNT_LABEL]: place < 12 ? 'small' : 'large' };
    const id = (place + 1) as VolumeId;
    const stored = { record: { ...template, id, name, kind: 'snapshot', labels } as const, acquired: null };
    return { key: keyOf('volume', stored), value: encodeEntry('volume', stored, 1) };
  });
  const counters = { nextVolumeId: (COUNT + 1) as VolumeId, nextGeneration: registry.nextGeneration };
  entries.push({ key: 'c', value: encodeEntry('counters', counters, 1) });
  registry.load(entries);
});

it('is loaded in slices, and shows its previous state until the last one', () => {
  const { registry: loading } = new RegistryHarness();
  const changes: string[] = [];
  loading.onChange(({ kind }) => changes.push(kind));
  let slices = 0;
  for (const _ of loading.loadInSlices(entries)) {
    slices++;
    expect([loading.sortedRecords(), changes]).toEqual([[], []]);
  }
  expect(slices).toBeGreaterThan(COUNT / 150);
  expect(changes).toEqual(['reset']);
  expect(loading.sortedRecords().map(({ name }) => name)).toEqual(NAMES.toSorted());
  expect(loading.recordsById(2047 as VolumeId, 3).map(({ id }) => id)).toEqual([2048, 2049, 2050]);
});

it('visits only the records of a selective filter, in name order', () => {
  const names = (...query: [object, string?]) => candidatesOf(registry, ...query).map(({ name }) => name);
  expect(names({ account: 'small' })).toEqual(NAMES.slice(0, 12).sort());
  expect(names({ account: 'large', label: `${ACCOUNT_LABEL}=small` }, 's7')).toEqual(['s8', 's9']);
  expect([names({ owner: 'a' }), names({ origin: 's1' })]).toEqual([[], []]);
});

it('shows an account all its snapshots and no others, in several pages', async () => {
  const call = (method: string, { account, after }: { account: string | null; after: string }) =>
    method === 'snapshots' ? snapshotPage(registry, account, after) : snapshotTotals(registry, account);
  const snapshots = new SnapshotObjects({ call } as unknown as SnapshotObjectsOptions);
  const cases = [
    ['small', false, NAMES.slice(0, 12)],
    ['large', false, NAMES.slice(12)],
    ['small', true, NAMES],
  ] as const;
  for (const [account, isOperator, names] of cases) {
    const reader = { account, isOperator } as Identity;
    const objects = (await snapshots.objects(account, 'snapshots', reader))!;
    expect(objects.map(({ name }) => name)).toEqual(names.toSorted());
    const { bytes, modifiedAtMs } = objects[0]!;
    expect(await snapshots.containers(account, reader)).toEqual([
      { name: 'snapshots', objects: names.length, bytes: names.length * bytes, modifiedAtMs },
    ]);
  }
});
