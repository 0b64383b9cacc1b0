/** A node's liveness epoch when several registry changes arrive in one batch. */
import { expect, it } from 'vitest';
import { type LivenessEpoch, silentLog } from '../../../src/base/index.ts';
import type { DataChannel } from '../../../src/cluster/data-child.ts';
import { NodeLiveness, type NodeLivenessOptions } from '../../../src/cluster/leases/liveness.ts';
import { RegistryHarness } from '../../registry/harness.ts';

const START = {
  type: 'startNode',
  name: 'a',
  peerId: 'peera',
  controlAddresses: [],
  dataAddresses: [],
  version: '1',
} as const;

/** `behind` commits further changes before this node gets the result of its start. */
async function begin(behind: (story: RegistryHarness) => void) {
  const story = new RegistryHarness();
  const told: string[] = [];
  const channel: Pick<DataChannel, 'request' | 'notify'> = {
    request: async (method) => void told.push(method) as never,
    notify: (method) => void told.push(method),
  };
  const life: NodeLiveness = new NodeLiveness({
    node: 'a',
    registry: story.registry,
    log: silentLog,
    leases: () => null,
    propose: (async (command) => {
      const answer = story.do(command);
      if (command.type === 'startNode') behind(story);
      return answer;
    }) as NodeLivenessOptions['propose'],
    restartData: () => void told.push('end'),
  });
  story.registry.onChange((change) => life.registryChanged(change));
  await life.begin(channel as DataChannel, START);
  await new Promise(setImmediate);
  return { story, life, told: told.filter((method) => method !== 'registry') };
}

it('gets a new liveness epoch if the first expired before the result of its start arrived', async () => {
  const { story, life, told } = await begin((story) => {
    story.do({ type: 'expireNode', node: 'a', livenessEpoch: 1 as LivenessEpoch, term: 1 });
  });
  expect(story.registry.node('a')).toMatchObject({ livenessEpoch: 2, alive: true });
  expect(life.livenessEpoch).toBe(2);
  expect(told).toEqual(['activate', 'ping', 'liveness']);
});

it('restarts a data process whose start was superseded before its result arrived', async () => {
  const { life, told } = await begin((story) => story.startNode('a'));
  expect(life.livenessEpoch).toBeNull();
  expect(told).toEqual(['activate', 'end']);
});

it('passes the feature level to the data process at activation and when it is raised', async () => {
  const story = new RegistryHarness();
  const sent: unknown[] = [];
  const channel: Pick<DataChannel, 'request' | 'notify'> = {
    request: async (_, parameters) => void sent.push(parameters) as never,
    notify: (_, parameters) => void sent.push(parameters),
  };
  const propose = (async (command) => story.do(command)) as NodeLivenessOptions['propose'];
  const life = new NodeLiveness({
    node: 'a',
    registry: story.registry,
    log: silentLog,
    leases: () => null,
    propose,
    restartData: () => undefined,
  });
  story.registry.onChange((change) => life.registryChanged(change));
  story.do({ type: 'raiseLevel', level: 7 });
  await life.begin(channel as DataChannel, { ...START, version: '0.8.0' });
  story.do({ type: 'raiseLevel', level: 8 });
  expect(sent).toMatchObject([{ level: 7, cacheStamp: '0/0' }, { level: 8 }]);
});
