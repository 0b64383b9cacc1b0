/** The feature level: when it can be raised, and how older programs handle the data written afterwards. */
import { describe, expect, it } from 'vitest';
import { encodeCommand } from '../../src/registry/codec.ts';
import { LATEST_LEVEL, supportsLevel, versionOf } from '../../src/registry/levels.ts';
import { creation, id, RegistryHarness } from './harness.ts';

const raise = { type: 'raiseLevel', level: 2 } as const;

function clusterOf(versions: Readonly<Record<string, string>>): RegistryHarness {
  const harness = new RegistryHarness();
  for (const [name, version] of Object.entries(versions)) harness.startNode(name, { version });
  return harness;
}

describe('a version', () => {
  it.each([
    ['0.1.0', false],
    ['0.1.99', false],
    ['0.2.0', true],
    ['0.2.0+debian1', true],
    ['0.10.0', true],
    ['1.0.0', true],
    ['0.2.0-rc.1', false],
    ['0.2', false],
    ['newest', false],
  ])('%s supports level 2: %s', (version, knows) => expect(supportsLevel(version, 2)).toBe(knows));

  it('that introduces a level supports it', () => {
    for (let level = 1; level <= LATEST_LEVEL; level++) expect(supportsLevel(versionOf(level), level)).toBe(true);
  });
});

describe('raising the level', () => {
  it('is refused while any member is older, even one that is down, and names that member', () => {
    const harness = clusterOf({ a: '0.2.0', b: '0.1.0', c: '0.1.0' });
    harness.do({ type: 'expireNode', node: 'c', livenessEpoch: harness.lifeOf('c'), term: 1 });
    harness.refuse(raise, 'conflict', /needs version 0\.2\.0.*"b" \(0\.1\.0\), "c" \(0\.1\.0\)/);
    expect(() => harness.registry.check(encodeCommand(raise)), 'it does not get as far as the log').toThrow(
      /"b" \(0\.1\.0\)/,
    );
    harness.startNode('b', { version: '0.2.0' });
    harness.do({ type: 'removeNode', name: 'c', peerId: 'peerc', controlAddresses: [], force: false });
    harness.registry.check(encodeCommand(raise));
    expect(harness.do(raise)).toBe(2);
    expect(harness.registry.level).toBe(2);
    expect(harness.do(raise), 'again').toBe(2);
  });

  it('survives a restart and notifies listeners', () => {
    const harness = clusterOf({ a: '0.2.0' });
    harness.do(raise);
    expect(harness.events.at(-1)).toEqual({ kind: 'level', level: 2 });
    expect(harness.reload().level).toBe(2);
  });

  it('keeps older programs out', () => {
    const harness = clusterOf({ a: '0.2.0', b: '0.2.0' });
    harness.do(raise);
    const older = {
      type: 'startNode',
      name: 'b',
      peerId: 'peerb',
      controlAddresses: [],
      dataAddresses: [],
      version: '0.1.0',
    } as const;
    harness.refuse(older, 'unsupported-version', /"b" runs version 0\.1\.0/);
    harness.refuse(
      { ...older, type: 'redeem', name: 'c', invitationId: 'i', secretHash: '0'.repeat(64), nowMs: 0 },
      'unsupported-version',
    );
  });
});

describe('the encoding', () => {
  it('has version byte 1 until the level is raised, and 2 afterwards', () => {
    const harness = clusterOf({ a: '0.2.0' });
    harness.create('before');
    expect([...harness.stored.values()].map(([version]) => version)).toEqual([...harness.stored].map(() => 1));
    expect(Buffer.from(harness.stored.get('c') ?? []).toString('latin1')).toBe(
      '\u0001{"nextVolumeId":2,"nextGeneration":1}',
    );
    harness.do(raise);
    expect(Buffer.from(harness.stored.get('c') ?? []).toString('latin1')).toBe(
      '\u0002{"nextVolumeId":2,"nextGeneration":1,"level":2}',
    );
    harness.create('after');
    expect(harness.stored.get('v/0000000000000002')?.[0]).toBe(2);
    expect([...harness.reload().volumes()].map(({ name }) => name)).toEqual(['after', 'before']);
  });

  it('is unchanged for commands that older programs support', () => {
    expect(encodeCommand(creation('disk'))[0]).toBe(1);
    expect(encodeCommand(raise)[0]).toBe(2);
    expect(encodeCommand({ type: 'rename', id: id(1), name: 'x' })[0]).toBe(1);
  });
});
