import { it } from 'vitest';
import { hashOf, RegistryHarness } from '../harness.ts';

const identity = (name: string) => ({
  name,
  peerId: `peer${name}`,
  controlAddresses: [`/dns4/${name}/tcp/1`],
  dataAddresses: [`/dns4/${name}/tcp/2`],
  version: '1.0.0',
});

it('admits 64 members below level 4, and 1,024 from then on', () => {
  const harness = new RegistryHarness();
  const secretHash = hashOf('secret');
  const invite = () => harness.do({ type: 'invite', invitation: { id: 'i', secretHash, expiresAtMs: 2 }, nowMs: 1 });
  const redeem = (name: string) =>
    ({ type: 'redeem', invitationId: 'i', secretHash, nowMs: 1, ...identity(name) }) as const;
  const grow = (from: number, to: number) => {
    for (let count = from; count < to; count++) {
      harness.do(redeem(`n${count}`));
      invite();
    }
  };
  harness.do({ type: 'startNode', ...identity('n0') });
  harness.do({ type: 'raiseLevel', level: 3 });
  invite();
  grow(1, 64);
  harness.refuse(redeem('more'), 'conflict', /at most 64 nodes/);
  harness.do({ type: 'raiseLevel', level: 4 });
  grow(64, 1024);
  harness.refuse(redeem('more'), 'conflict', /at most 1024 nodes/);
});
