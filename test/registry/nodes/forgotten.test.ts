/** Removed nodes that never voted leave a bounded state, which still refuses them. */
import { expect, it } from 'vitest';
import { PAST_FEATURES } from '../../../src/base/index.ts';
import { queryStanding } from '../../../src/cluster/joining.ts';
import { Invitations } from '../../../src/cluster/membership/invitations.ts';
import { Applier } from '../../../src/raft/applier.ts';
import type { Entry } from '../../../src/raft/index.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { type Command, LATEST_LEVEL, Registry } from '../../../src/registry/index.ts';
import { longOnly } from '../../support/long-only.ts';
import { entriesOf, life } from '../harness.ts';
import { arrival, forgetting, INVITE, placement, redemption, removal, start, WorkerHarness } from './workers.ts';

function withForgotten(name: string): WorkerHarness {
  const harness = new WorkerHarness();
  harness.run(...arrival(name), removal(name), forgetting(name));
  return harness;
}

longOnly(it)(
  'keeps the state of Raft and the registry bounded over 5,000 workers, and skips their late commands',
  () => {
    const registry = new Registry();
    const applier = new Applier(registry);
    const stored = new Map<string, Uint8Array>();
    let [index, sequence] = [0, 0];
    const apply = (clientId: string, command: Command, number = ++sequence) => {
      const session = { clientId, session: 1, sequence: number, acknowledged: number };
      const outcome = applier.apply({ index: ++index, term: 1, data: encodeCommand(command), ...session } as Entry);
      for (const [key, value] of applier.takeChanges()) {
        if (value === null) stored.delete(key);
        else stored.set(key, value);
      }
      return outcome.kind;
    };
    apply('a', start('a'));
    apply('a', { type: 'raiseLevel', level: LATEST_LEVEL });
    const names = Array.from({ length: 5000 }, (_, number) => `worker${number}`);
    for (const name of names) {
      apply('a', INVITE);
      apply('a', redemption(name));
      apply(name, placement(name, false), 1);
      apply(name, start(name), 2);
      apply('a', removal(name));
      apply('a', forgetting(name));
    }
    const others = [...stored.keys()].filter((key) => !key.startsWith('u/b/') && !key.startsWith('r/a/'));
    expect(others.sort()).toEqual(['c/a', 'u/c', 'u/n/a']);
    expect([...stored].reduce((sum, [key, value]) => sum + key.length + value.byteLength, 0)).toBeLessThan(360_000);

    const reloaded = new Registry();
    reloaded.load(registry.entries());
    expect(names.filter((name) => !reloaded.wasRemoved(name) || !reloaded.isForgottenPeer(`peer${name}`))).toEqual([]);
    expect(names.filter((name) => reloaded.wasRemoved(`${name}x`))).toEqual([]);
    expect(apply(names[0]!, INVITE, 3)).toBe('superseded');
    expect(stored.has(`c/${names[0]}`)).toBe(false);
  },
);

it('keeps the format of the filter', () => {
  const bitsOf = (entry: string) =>
    [...Buffer.from(JSON.parse(entry.split(' ')[1]!).bits, 'base64').entries()].filter(([, byte]) => byte > 0);
  const shards = entriesOf(withForgotten('w').registry).filter((entry) => entry.startsWith('b/'));
  expect(shards.map((entry) => `${entry.split(' ')[0]} ${bitsOf(entry).join(' ')}`)).toMatchInlineSnapshot(`
    [
      "b/117 32,16 201,4 849,32 1005,8",
      "b/177 582,32 604,64 615,16 647,1",
    ]
  `);
});

it('refuses the name and the identity of a forgotten node', () => {
  const harness = withForgotten('w');
  const { id, epoch } = harness.create('disk');
  harness.do(INVITE);
  for (const command of [start('w'), redemption('w', 'other'), redemption('other', 'peerw')])
    harness.refuse(command, 'removed', /matches a node that was removed/);
  harness.refuse({ type: 'acquire', id, epoch, node: 'w', livenessEpoch: life(1) }, 'not-found');
  harness.refuse({ type: 'reviveNode', node: 'w', livenessEpoch: life(1) }, 'not-found');
  harness.do(removal('w'));
  expect(harness.registry.removedNodes()).toEqual([]);
});

it('notifies a forgotten node of its removal, but admits no unknown peer', async () => {
  const { registry } = withForgotten('w');
  const options = { registry, config: { clusterId: 'c' }, clock: { wallMs: () => 3 }, membership: () => null };
  const invitations = new Invitations(options as never);
  const standing = (peerId: string) => queryStanding((request) => invitations.handle(peerId, request), 'c');
  expect([invitations.admits('peerw'), await standing('peerw')]).toEqual([true, { removed: true }]);
  expect([invitations.admits('peerx'), await standing('peerx')]).toEqual([false, { removed: false }]);
});

it('never takes a member for a forgotten node, even with a full filter', () => {
  const harness = new WorkerHarness();
  harness.run(...arrival('w'), ...arrival('gone'), removal('gone'));
  const bits = Buffer.alloc(1024, 0xff).toString('base64');
  const full = Array.from({ length: 256 }, (_, shard) => ({
    key: `b/${shard}`,
    value: Buffer.concat([Uint8Array.of(LATEST_LEVEL), Buffer.from(JSON.stringify({ shard, bits }))]),
  }));
  const { registry } = harness;
  registry.load([...registry.entries(), ...full]);
  const matches = (name: string) => [registry.isRetired(name), registry.isForgottenPeer(`peer${name}`)];
  expect(['w', 'gone', 'new'].flatMap(matches)).toEqual([false, false, false, false, true, true]);
  expect(harness.startNode('w')).toBe(2);
});

it.each<[string, Command[], boolean]>([
  ['never started', [INVITE, redemption('w')], true],
  ['changed its zone', [...arrival('w'), placement('w', false, 'east'), start('w')], true],
  ['may vote', [INVITE, redemption('w'), start('w')], false],
  ['started before it gave up voting', [INVITE, redemption('w'), start('w'), placement('w', false)], false],
  ['could vote for a while', [...arrival('w'), placement('w', true), placement('w', false)], false],
  ['survived a recovery', [...arrival('w'), { type: 'recover', incarnation: 1 }], false],
  ['is a founding member without a record', [], false],
])('decides whether to forget a node that %s', (_, history, isForgotten) => {
  const harness = new WorkerHarness();
  harness.run(...history);
  expect(harness.do(forgetting('w')), 'before its removal').toEqual([]);
  harness.do(removal('w'));
  expect(harness.do(forgetting('w'))).toEqual(isForgotten ? ['w'] : []);
  expect(harness.reload().wasRemoved('w')).toBe(true);
});

it('drops a forgotten node from the volumes, and keeps the request for a seal', () => {
  const harness = new WorkerHarness();
  const { id } = harness.create('disk');
  for (const node of ['w', 'x']) {
    const holder = { node, livenessEpoch: life(1) };
    harness.run(...arrival(node), { type: 'noteClients', ...holder, attached: [id], detached: [] });
    harness.acquire(id, node);
    harness.run({ type: 'open', id, ...holder, shared: false }, { type: 'revoke', id, holder: node });
    harness.run({ type: 'expireNode', ...holder, term: 1 }, removal(node));
  }
  const before = harness.volume(id);
  expect(before).toMatchObject({ fenced: ['w', 'x'], expiredOwners: ['w', 'x'], sealBelow: 3 });
  harness.do(forgetting('w'));
  expect(harness.volume(id)).toEqual({ ...before, fenced: ['x'], expiredOwners: ['x'] });
  expect(harness.registry.clientNodesOf(id)).toEqual(['x']);
});

it('changes nothing below its feature level', () => {
  const harness = new WorkerHarness(PAST_FEATURES.forgottenNodes - 1);
  harness.run(...arrival('w'), ...arrival('x'), removal('x'), INVITE, redemption('y'), removal('y'));
  expect(entriesOf(harness.registry).join()).not.toContain('neverVoted');
  expect(() => harness.registry.check(encodeCommand(forgetting('x')))).toThrow('needs feature level 7');
});
