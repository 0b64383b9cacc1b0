/** The registry's queries, events, loading and fatal errors. The other files in this directory test its commands. */
import { describe, expect, it } from 'vitest';
import { ArchipelagoError, AssertionFailure, type ErrorCode } from '../../src/base/index.ts';
import { encodeCommand } from '../../src/registry/codec.ts';
import type { NodeRecord } from '../../src/registry/records.ts';
import { Registry } from '../../src/registry/registry.ts';
import { creation, epoch, GIB, id, life, MIB, ownedDisk, RegistryHarness, snapshotOf } from './harness.ts';

describe('queries', () => {
  it('lists volumes and snapshots together in name order, also during additions and removals', () => {
    const harness = ownedDisk();
    harness.create('zebra');
    harness.create('Älg');
    const namesAfter = (name: string) => Array.from(harness.registry.volumes(name), (record) => record.name);
    const names = () => [...harness.registry.volumes()].map(({ name }) => name);
    expect(names()).toEqual(['base', 'disk', 'zebra', 'Älg']);
    expect(['base', 'c', 'Älg', 'a'].map(namesAfter)).toEqual([
      ['disk', 'zebra', 'Älg'],
      ['disk', 'zebra', 'Älg'],
      [],
      names(),
    ]);
    const seen: string[] = [];
    for (const { name } of harness.registry.volumes()) {
      seen.push(name);
      if (name === 'base') harness.do({ type: 'remove', id: id(1), epoch: epoch(1) });
    }
    expect(seen).toEqual(['base', 'zebra', 'Älg']);
    expect(names()).toEqual(['base', 'zebra', 'Älg']);
  });

  it('returns immutable records', () => {
    const harness = ownedDisk();
    const [node] = harness.registry.nodes() as [NodeRecord, NodeRecord];
    const record = harness.registry.byName('disk') as {
      owner: { epoch: number };
      labels: Record<string, string>;
      sizeBytes: number;
    };
    expect(() => Object.assign(record, { sizeBytes: 1 })).toThrow(TypeError);
    expect(() => Object.assign(record.owner, { epoch: 9 })).toThrow(TypeError);
    expect(() => Object.assign(record.labels, { a: 'b' })).toThrow(TypeError);
    expect(() => (node.dataAddresses as string[]).push('x')).toThrow(TypeError);
  });

  it('notifies listeners of a change once queries reflect it', () => {
    const harness = ownedDisk();
    harness.create('half', { importer: { node: 'a', livenessEpoch: life(1) } });
    harness.events.length = 0;
    let seen: unknown;
    const stop = harness.registry.onChange(() => {
      seen = harness.registry.byName('half');
    });
    harness.startNode('a');
    expect(seen).toBeNull();
    expect(harness.events).toMatchObject([
      { kind: 'node', node: { name: 'a', livenessEpoch: 2 } },
      { kind: 'volume', volume: { id: 1, owner: null }, previous: { id: 1, owner: { node: 'a' } } },
      { kind: 'removed', volume: { name: 'half' } },
      { kind: 'collection', collection: { wanted: 1 } },
    ]);
    stop();
    seen = 'nothing';
    harness.create('more');
    expect(seen).toBe('nothing');
    expect(harness.events.at(-1)).toMatchObject({ kind: 'volume', volume: { name: 'more' }, previous: null });
  });

  it('throws if a listener applies a command', () => {
    const registry = new Registry();
    registry.onChange(() => registry.apply(encodeCommand(creation('b')), 2, 1));
    expect(() => registry.apply(encodeCommand(creation('a')), 1, 1)).toThrow(AssertionFailure);
  });
});

describe('load', () => {
  const entriesOf = (harness: RegistryHarness) => Array.from(harness.stored, ([key, value]) => ({ key, value }));

  it('replaces all state and sends listeners a reset', () => {
    const harness = ownedDisk();
    const other = new RegistryHarness();
    other.create('old');
    other.events.length = 0;
    other.registry.load(entriesOf(harness));
    expect(other.events).toEqual([{ kind: 'reset' }]);
    expect(snapshotOf(other.registry)).toEqual(snapshotOf(harness.registry));
    expect(other.registry.byName('old')).toBeNull();
    other.registry.load([]);
    expect(snapshotOf(other.registry)).toEqual(snapshotOf(new Registry()));
    expect(other.create('first').id).toBe(1);
  });

  const json = (value: unknown) => Buffer.concat([Buffer.of(1), Buffer.from(JSON.stringify(value))]);
  const DISK = 'v/0000000000000001';
  const BASE = 'v/0000000000000002';

  function expectRefused(harness: RegistryHarness, code: ErrorCode, message: string): void {
    const before = snapshotOf(harness.registry);
    expect(() => harness.registry.load(entriesOf(harness))).toThrow(
      expect.objectContaining({ code, message: expect.stringContaining(message) }),
    );
    expect(snapshotOf(harness.registry)).toEqual(before);
  }

  const unreadable: [string, ErrorCode, string, (stored: Map<string, Uint8Array>) => void][] = [
    ['an unknown key', 'corrupt', 'unknown kind of key', (stored) => stored.set('z/1', json({}))],
    [
      'a newer format',
      'unsupported-version',
      'format version 99',
      (stored) => stored.set('c', Buffer.of(99, 0x7b, 0x7d)),
    ],
    [
      'a newer level in an older format',
      'corrupt',
      'feature level 99',
      (stored) => stored.set('c', json({ nextVolumeId: 9, nextGeneration: 9, level: 99 })),
    ],
    ['no format', 'corrupt', 'empty', (stored) => stored.set('c', Buffer.of())],
    ['no JSON', 'corrupt', 'not JSON', (stored) => stored.set('c', Buffer.of(1, 0x7b))],
    [
      'an unknown field',
      'corrupt',
      'more',
      (stored) => stored.set('c', json({ nextVolumeId: 3, nextGeneration: 2, more: 1 })),
    ],
    [
      'a volume under the key of another',
      'corrupt',
      'belongs to key "v/0000000000000001"',
      (stored) => stored.set(BASE, stored.get(DISK) ?? Buffer.of()),
    ],
    [
      'a node under the key of another',
      'corrupt',
      'belongs to key "n/a"',
      (stored) => stored.set('n/b', stored.get('n/a') ?? Buffer.of()),
    ],
    ['no counters', 'corrupt', 'its id was never allocated', (stored) => stored.delete('c')],
    ['no node of an owner', 'corrupt', 'its owner a is not a member', (stored) => stored.delete('n/a')],
  ];
  it.each(unreadable)('refuses %s and keeps the previous state', (_, code, message, harm) => {
    const harness = ownedDisk();
    harm(harness.stored);
    expectRefused(harness, code, message);
  });

  // Each case changes one field of `disk`, which a owns in epoch 1, or of its snapshot `base`.
  const contradictions: [string, string, object][] = [
    ['its name belongs to volume 1', BASE, { name: 'disk' }],
    ['its owner has epoch 1, but the latest epoch is 7', DISK, { epoch: 7 }],
    ['it has an owner and is clean', DISK, { clean: true }],
    ['its importer x is not a member', DISK, { importer: 'x' }],
    ['its owner is not its importer', DISK, { importer: 'b' }],
    ['it was acquired and has no owner', DISK, { owner: null }],
    ['it grew before its truncated blocks were dropped', DISK, { zeroFromBytes: MIB }],
    ['it has an owner and no open generation', DISK, { openGenerations: [] }],
    ['an open generation was never allocated', DISK, { openGenerations: [3, 4] }],
    ['its open generations are out of order', DISK, { openGenerations: [3, 2] }],
    ['it is clean but has an open generation', BASE, { openGenerations: [1] }],
    ['a generation is reserved but not open', DISK, { openGenerations: [2] }],
    ['it is a snapshot and was owned', BASE, { epoch: 1 }],
    ['it is a snapshot and was owned', BASE, { zeroFromBytes: GIB }],
    ['it is a snapshot and was owned', BASE, { epoch: 1, clean: false, owner: { node: 'a', epoch: 1 } }],
  ];
  it.each(contradictions)('refuses an inconsistent state: %s', (message, key, fields) => {
    const harness = ownedDisk();
    const { record, acquired } = JSON.parse(Buffer.from(harness.stored.get(key) ?? []).toString('utf8', 1));
    harness.stored.set(key, json({ record: { ...record, ...fields }, acquired }));
    expectRefused(harness, 'corrupt', message);
  });

  it('refuses stale counters, which would allocate a number twice', () => {
    const harness = ownedDisk();
    harness.stored.set('c', json({ nextVolumeId: 2, nextGeneration: 4 }));
    expectRefused(harness, 'corrupt', 'volume 2: its id was never allocated');
    harness.stored.set('c', json({ nextVolumeId: 3, nextGeneration: 1 }));
    expectRefused(harness, 'corrupt', 'volume 1: its generation was never allocated');
  });

  it('refuses a duplicate entry', () => {
    const harness = ownedDisk();
    const entries = entriesOf(harness);
    expect(() => harness.registry.load([...entries, ...entries])).toThrow(
      expect.objectContaining({ code: 'corrupt', message: expect.stringContaining('twice') }),
    );
  });
});

describe('a log entry that cannot be decoded', () => {
  const entries: [string, ErrorCode, Uint8Array][] = [
    ['of a newer program', 'unsupported-version', Buffer.of(99)],
    ['without content', 'corrupt', Buffer.of()],
    ['of an unknown type', 'corrupt', Buffer.from('\u0001{"type":"format"}')],
  ];
  it.each(entries)('%s: stops the node instead of being skipped', (_, code, entry) => {
    const registry = new Registry();
    expect(() => registry.apply(entry, 17, 1)).toThrow(ArchipelagoError);
    expect(() => registry.apply(entry, 17, 1)).toThrow(
      expect.objectContaining({ code, message: expect.stringContaining('log entry 17') }),
    );
  });
});
