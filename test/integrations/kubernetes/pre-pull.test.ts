import { expect, it } from 'vitest';
import { ArchipelagoError, type Clock } from '../../../src/base/index.ts';
import type { KubernetesNode, Pod } from '../../../src/integrations/kubernetes/api.ts';
import { assessPulls, type PullResources, waitForImages } from '../../../src/integrations/kubernetes/pre-pull.ts';

const BACK_OFF = { waiting: { reason: 'ImagePullBackOff', message: 'no route' } };
const INITIALIZING = { waiting: { reason: 'PodInitializing', message: '' } };
type ContainerState = Pod['status']['containerStatuses'][number]['state'];

function node({ ready = 'True', labels = {}, taint = 'dedicated' } = {}): KubernetesNode {
  return {
    metadata: { name: 'a', uid: 'node', labels },
    spec: { taints: [{ key: taint }] },
    status: { addresses: [], conditions: [{ type: 'Ready', status: ready, message: '' }] },
  };
}

function pod(owner: string, image: string, state: ContainerState | 'running', restartCount = 0): Pod {
  const isRunning = state === 'running';
  const status = { name: 'main', imageID: isRunning ? 'digest' : '', restartCount, state: isRunning ? {} : state };
  const labels: Record<string, string> = owner === 'worker' ? { 'csi.archipelago/node': 'true' } : {};
  return {
    metadata: { name: owner, uid: 'pod', labels, ownerReferences: [{ uid: owner }] },
    spec: { nodeName: 'a', initContainers: [], containers: [{ name: 'main', image }] },
    status: {
      phase: isRunning ? 'Running' : 'Pending',
      message: '',
      conditions: [],
      initContainerStatuses: [],
      containerStatuses: [status],
    },
  };
}

const pull = (state: ContainerState | 'running', restartCount = 0) => pod('pull', 'new', state, restartCount);
const OLD_NODE = pod('worker', 'old', 'running');
const DOWN = { ready: 'Unknown' };

function unschedulable(): Pod {
  const { metadata, spec, status } = pull(INITIALIZING);
  const selector = { nodeSelectorTerms: [{ matchFields: [{ values: ['a'] }] }] };
  const affinity = { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: selector } };
  const conditions = [{ type: 'PodScheduled', status: 'False', message: 'Too many pods' }];
  return { metadata, spec: { ...spec, nodeName: undefined, affinity }, status: { ...status, conditions } };
}

function evicted(): Pod {
  const { metadata, spec, status } = pull(INITIALIZING);
  return { metadata, spec, status: { ...status, phase: 'Failed', message: 'DiskPressure', containerStatuses: [] } };
}

function resources(pods: Pod[], nodes = [node()], status = {}): PullResources {
  const metadata = { name: 'pull', uid: 'pull', labels: {} };
  return {
    daemonSet: { metadata, status: { observedGeneration: 1, desiredNumberScheduled: 1, ...status } },
    pods,
    nodes,
  };
}

it.each([
  ['done: it has pulled', [pull('running'), OLD_NODE], {}],
  ['pulling: it is still', [pull(INITIALIZING), OLD_NODE], {}],
  ['pulling: it is still', [pull({ terminated: { exitCode: 0 } })], {}],
  ['failing: new: ImagePullBackOff: no route', [pull(BACK_OFF)], {}],
  ['failing: new: ImagePullBackOff', [pull(BACK_OFF), pod('worker', 'new', 'running')], {}],
  ['failing: new does not run there', [pull({ terminated: { exitCode: 255 } })], {}],
  ['failing: new does not run there', [pull({}, 1)], {}],
  ['failing: it accepts no further pod: Too many pods', [unschedulable(), OLD_NODE], {}],
  ['failing: kubelet has refused the pod: DiskPressure', [evicted(), OLD_NODE], {}],
  ['done: its pods use the images', [evicted(), pod('worker', 'new', 'running')], {}],
  ['failing: its Node is not ready', [pull(INITIALIZING), OLD_NODE], DOWN],
  ['failing: its Node is not ready', [pull(INITIALIZING), pod('worker', 'new', BACK_OFF)], DOWN],
  ['done: its pods use the images', [pull(INITIALIZING), pod('worker', 'new', 'running')], DOWN],
  ['skipped: it runs no node', [pull(INITIALIZING)], DOWN],
  ['skipped: it is out of service', [pull(INITIALIZING), OLD_NODE], { taint: 'node.kubernetes.io/out-of-service' }],
  ['skipped: it has the label', [pull(BACK_OFF), OLD_NODE], { labels: { 'csi.archipelago/skip-pull': 'true' } }],
  ['failing: new', [pull(BACK_OFF), OLD_NODE], { labels: { 'csi.archipelago/skip-pull': 'false' } }],
])('assesses a host as %s (%#)', (expected, pods, options) => {
  const hosts = assessPulls(resources(pods, [node(options)]));
  expect(hosts.map(({ host, state, detail }) => `${host} ${state}: ${detail}`)).toEqual([
    expect.stringContaining(`a ${expected}`),
  ]);
});

it.each([
  ['a DaemonSet without a status', resources([], [node()], { observedGeneration: 0, desiredNumberScheduled: 0 })],
  ['a host without a pod', resources([pull('running')], [node()], { desiredNumberScheduled: 2 })],
  ['the pod of an earlier hook', resources([pod('earlier', 'new', 'running')])],
  ['the pod of a deleted Node', resources([pull('running')], [])],
])('does not take %s for a complete pull', (_, given) => {
  expect(assessPulls(given).at(-1)).toMatchObject({ state: 'pulling' });
});

/** `podsAt` returns the pods at a time in seconds. */
async function wait(podsAt: (seconds: number) => Pod[]) {
  let nowMs = 0;
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer(delayMs, callback) {
      nowMs += delayMs;
      const timer = setImmediate(callback);
      return { cancel: () => clearImmediate(timer) };
    },
  };
  const { daemonSet, nodes } = resources([]);
  const kubernetes = {
    daemonSet: async () => daemonSet,
    nodes: async () => [...nodes],
    pods: async () => podsAt(nowMs / 1000),
  };
  const lines: string[] = [];
  const options = { kubernetes, clock, namespace: '', daemonSet: '', report: (line: string) => lines.push(line) };
  const outcome = await waitForImages(options).then(
    () => 'done',
    (error: Error) => error.message,
  );
  return { outcome, seconds: nowMs / 1000, lines };
}

it('waits through a slow pull and brief failures', async () => {
  const podsAt = (seconds: number) => [pull(seconds >= 300 ? 'running' : seconds % 60 < 30 ? BACK_OFF : INITIALIZING)];
  expect(await wait(podsAt)).toEqual({ outcome: 'done', seconds: 300, lines: ['Waiting for a.'] });
});

it('gives up on a lasting failure, an endless pull, and an API server that refuses', async () => {
  expect(await wait(() => [pull(BACK_OFF)])).toMatchObject({
    outcome: 'the images are missing on 1 host, so no node was stopped (a: new: ImagePullBackOff: no route)',
    seconds: 46,
  });
  expect(await wait(() => [pull(INITIALIZING)])).toMatchObject({
    outcome: expect.stringContaining('still pulling'),
    seconds: 600,
  });
  const refuse = () => {
    throw new ArchipelagoError('unavailable', 'forbidden');
  };
  expect((await wait(refuse)).outcome).toContain('forbidden');
});
