/** Which process raises a new cluster to the newest feature level, against the real registry. */
import { describe, expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type LivenessEpoch, nextTurn, silentLog } from '../../../src/base/index.ts';
import { InitialLevel } from '../../../src/cluster/membership/initial-level.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { Registry } from '../../../src/registry/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';

const NEW = versionOf(LATEST_LEVEL);
const OLD = versionOf(LATEST_LEVEL - 1);

/** The control process of n1. */
function startProcess(firstMembers = ['n1', 'n2', 'n3']) {
  const registry = new Registry();
  const clock = new ManualClock();
  const raise = vi.fn(() => Promise.resolve({ level: LATEST_LEVEL }));
  const initial = new InitialLevel({ node: 'n1', firstMembers, version: NEW, registry, raise, clock, log: silentLog });
  registry.onChange((change) => initial.registryChanged(change));
  let index = 0;
  /** Applies a start of another process. */
  function apply(name: string, version = NEW): LivenessEpoch {
    const addresses = ['/ip4/127.0.0.1/tcp/1'];
    const peerId = `12D3KooW${name.repeat(22)}`;
    registry.apply(
      encodeCommand({
        type: 'startNode',
        name,
        peerId,
        controlAddresses: addresses,
        dataAddresses: addresses,
        version,
      }),
      ++index,
      1,
    );
    return registry.node(name)!.livenessEpoch;
  }
  return {
    raise,
    apply,
    register: () => initial.registered(apply('n1')),
    async attempts() {
      for (let round = 0; round < 5; round++) {
        clock.advance(1000);
        await nextTurn();
      }
      return raise.mock.calls.length;
    },
  };
}

describe('the founder', () => {
  it('raises a cluster of one node', async () => {
    const { register, attempts } = startProcess(['n1']);
    register();
    expect(await attempts()).toBe(1);
  });

  it('raises once, when all first members have registered', async () => {
    const { register, apply, attempts } = startProcess();
    register();
    apply('n2');
    expect(await attempts()).toBe(0);
    apply('n3');
    expect(await attempts()).toBe(1);
    apply('n2');
    register();
    expect(await attempts()).toBe(1);
  });

  it('never raises after it has seen an older member, also when that member is upgraded', async () => {
    const { register, apply, attempts } = startProcess();
    register();
    apply('n2', OLD);
    apply('n2');
    apply('n3');
    expect(await attempts()).toBe(0);
  });

  it('retries after a transient error, but not after a refusal', async () => {
    const { register, raise, attempts } = startProcess(['n1']);
    for (const code of ['unavailable', 'timeout', 'conflict'] as const)
      raise.mockRejectedValueOnce(new ArchipelagoError(code, code));
    register();
    expect(await attempts()).toBe(3);
  });
});

describe('the level is left alone by', () => {
  it('a restarted first node that replays the log', async () => {
    const { register, apply, attempts } = startProcess();
    for (const name of ['n1', 'n2', 'n3']) apply(name);
    register();
    expect(await attempts()).toBe(0);
  });

  it('a first member that starts later than the others', async () => {
    const { register, apply, attempts } = startProcess();
    for (const name of ['n2', 'n3']) apply(name);
    register();
    expect(await attempts()).toBe(0);
  });
});
