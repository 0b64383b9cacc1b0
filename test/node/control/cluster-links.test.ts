/** Calls between control processes over real links, whose credit bounds the responses that are outstanding. */
import { afterEach, expect, it } from 'vitest';
import type { LivenessEpoch, VolumeId } from '../../../src/base/index.ts';
import { NODE_CODEC } from '../../../src/node/control/cluster-links.ts';
import { NODE_METHODS, type NodeMethods } from '../../../src/node/protocol.ts';
import { type Handlers, LinkCalls } from '../../../src/rpc/index.ts';
import { connectAll, linkBetween, realClock, startMembers, stopAll } from '../../net/hosts.ts';

afterEach(stopAll);

it('renews the lease and reports the status while slow calls use all credit for large responses', async () => {
  const handlers = { check: () => new Promise(() => {}), heartbeat: () => null, status: () => ({ lease: true }) };
  const calls = new LinkCalls(NODE_CODEC, NODE_METHODS, handlers as unknown as Handlers<NodeMethods>, realClock);
  const members = await startMembers(2);
  members[1]!.host.handle('control', {
    message() {},
    request: (_link, _type, _metadata, payload, responder) => calls.serve(payload, responder),
  });
  await connectAll(members);
  const call = calls.over(linkBetween(members[0]!, members[1]!, 'control'));

  const checks = Array.from({ length: 8 }, (_, id) => call('check', { id: id as VolumeId }));
  await expect(Promise.race(checks)).rejects.toMatchObject({ code: 'unavailable' });
  expect(await call('heartbeat', { node: 'n1', livenessEpoch: 1 as LivenessEpoch })).toBeNull();
  expect(await call('status', {})).toEqual({ lease: true });
});
