/** A data process keeps links only for the current members. */
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import { Peers } from '../../src/cluster/data-peers.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { ephemeralIdentity, type Link, NetHost } from '../../src/net/index.ts';
import type { NodeRecord } from '../../src/registry/index.ts';

it('frees the link of a removed node, and keeps those of the others', async () => {
  const options = { listen: [], clusterId: 'c', purpose: 'data', clock: systemClock, log: silentLog };
  const net = await NetHost.start({ identity: await ephemeralIdentity(), ...options });
  onTestFinished(() => net.stop());
  const watched: Link[] = [];
  const peers = new Peers('self', net, (link) => watched.push(link));
  const nodeOf = async (name: string) =>
    ({ name, peerId: (await ephemeralIdentity()).peerId, dataAddresses: [] }) as unknown as NodeRecord;
  const [staying, leaving] = [await nodeOf('staying'), await nodeOf('leaving')];
  peers.replaceAll([staying, leaving]);
  peers.remove('leaving');
  net.release(staying.peerId);
  expect(watched.map((link) => link === net.link(link.peerId, 'bulk'))).toEqual([true, false]);
});
