/**
 * Three nodes with real owners of the object index and real links between them: where requests go after a drain, and
 * responses of any size.
 */
import { afterEach, describe, expect, it } from 'vitest';
import { retrying } from '../../src/cluster/index-client.ts';
import type { IndexProcessMethods } from '../../src/cluster/index-methods.ts';
import { IndexRoutes } from '../../src/cluster/index-routes.ts';
import type { IndexCall } from '../../src/cluster/protocol.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { objectsIn } from '../../src/objects/index.ts';
import { type Caller, fromJson, toJson } from '../../src/rpc/index.ts';
import { echo, introduce, linkBetween, startMembers, stopAll } from '../net/hosts.ts';
import { CONTAINER, OwnerCluster } from '../objects/owner-cluster.ts';
import { settle } from '../objects/support.ts';
import { longOnly } from '../support/long-only.ts';

const LOOK = { ...CONTAINER, name: null };

afterEach(stopAll);

/** `n1` owns the index. */
async function threeNodes() {
  const cluster = new OwnerCluster();
  const members = await startMembers(3, { traffic: ['bulk'] });
  introduce(members);
  const nodes = members.map((member, place) => {
    const node = cluster.start(`n${place + 1}`);
    const links = members.flatMap((other) => (other === member ? [] : [linkBetween(member, other)]));
    const call = (method: 'own' | 'relay', bytes: Uint8Array) => {
      if (method === 'own') return node.owner.own();
      const { name, request }: IndexCall = fromJson(bytes);
      return node.owner.handle(name, request as never).then(toJson);
    };
    const index = { call: call as Caller<IndexProcessMethods>, isDrained: false, socket: null };
    const routes = new IndexRoutes({
      config: { name: node.name, dataDirectory: '' },
      index,
      registry: { propose: () => Promise.reject(new Error('the index exists')) },
      linkTo: (name) => links.find((link) => link.name === name) ?? null,
      links: () => links,
      clock: systemClock,
    });
    member.host.handle('bulk', routes.withFallback(echo));
    const send = (request: IndexCall) => {
      routes.update(cluster.record);
      return routes.route(request);
    };
    const avoidIndex = () => {
      index.isDrained = true;
      return node.owner.stopAcquiring();
    };
    const drain = async () => {
      await avoidIndex();
      await node.owner.release();
      routes.update(cluster.record);
    };
    return { node, member, links, routes, avoidIndex, drain, ask: retrying(send, systemClock) };
  });
  await Promise.all(nodes.flatMap(({ links }) => links.map((link) => link.waitUp(20_000))));
  type Node = (typeof nodes)[number];
  await nodes[0]!.node.createContainer();
  return { nodes: nodes as [Node, Node, Node], owner: () => cluster.record.owner?.node };
}

describe('a drained node', () => {
  it('passes the index to another node, also with requests in flight', async () => {
    const { nodes, owner } = await threeNodes();
    const [n1] = nodes;
    await n1.avoidIndex();
    const resume = n1.node.calls.hold('release');
    const released = n1.node.owner.release();
    await settle();
    expect(n1.node.calls.count('release')).toBe(1);
    const waiting = n1.ask('look', LOOK);
    resume();
    await released;
    expect((await waiting).container).not.toBeNull();
    expect([owner(), n1.node.takeovers.length]).toEqual(['n2', 1]);
  });

  it('skips other drained nodes, also when garbage collection needs an owner', async () => {
    const { nodes, owner } = await threeNodes();
    for (const { drain } of nodes.slice(0, 2)) await drain();
    await nodes[0].routes.ensureOwner();
    expect(owner()).toBe('n3');
  });

  it('acquires the index if every other node is drained or down', async () => {
    const { nodes, owner } = await threeNodes();
    for (const { drain } of nodes.slice(0, 2)) await drain();
    await nodes[2].member.host.stop();
    expect((await nodes[0].ask('look', LOOK)).container).not.toBeNull();
    expect(owner()).toBe('n1');
  });
});

longOnly(it.each([false, true]))(
  'a forwarded listing is complete when its records exceed the largest response (reverse: %s)',
  async (reverse) => {
    const { nodes } = await threeNodes();
    const [{ node }, { ask }] = nodes;
    const request = await node.upload('', { headers: { 'content-disposition': 'x'.repeat(30_000) } });
    const names = Array.from({ length: 510 }, (_, at) => `${1000 + at}${at % 63 === 62 ? '/' : ''}`);
    await Promise.all(names.map((name) => node.owner.handle('commit', { ...request, name, upload: name })));
    const query = { limit: 500, prefix: '', delimiter: '/', marker: '', endMarker: '', reverse };
    const rows = objectsIn(await ask('objects', { ...CONTAINER, query }));
    expect(rows.map((row) => ('subdir' in row ? row.subdir : row.name))).toEqual(
      (reverse ? names.toReversed() : names).slice(0, 500),
    );
    expect(rows.filter((row) => 'etag' in row && row.etag === request.etag)).toHaveLength(reverse ? 492 : 493);
  },
);
