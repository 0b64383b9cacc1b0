/**
 * The wait before `helm upgrade` and `helm rollback`. A rolling update stops a host's node before it pulls the new
 * image, and Helm waits for no DaemonSet in a hook.
 *
 * - A *pull pod* belongs to the hook's DaemonSet. It runs each new image once, and is then `Running`.
 * - A host is *unavailable* if its Node is not ready, or if the scheduler or kubelet refuses its pull pod.
 *
 * Invariant: the wait succeeds only if each host that could stop a node has the images, or is exempted.
 */
import { ArchipelagoError, type Clock, pause, plural } from '../../base/index.ts';
import type { DaemonSet, KubernetesApi, KubernetesNode, Pod } from './api.ts';

const SKIP_LABEL = 'csi.archipelago/skip-pull';
const NODE_POD_LABEL = 'csi.archipelago/node';
const OUT_OF_SERVICE = 'node.kubernetes.io/out-of-service';
/** The reasons for which a container waits in a normal start. */
const STARTING = ['PodInitializing', 'ContainerCreating'];
const POLL_MS = 2_000;
/** Long enough for kubelet to repeat a failed pull twice. */
const PATIENCE_MS = 45_000;
const TIMEOUT_MS = 600_000;
const MAX_LISTED = 10;

export interface PullResources {
  readonly daemonSet: DaemonSet;
  /** All pods of the namespace. */
  readonly pods: readonly Pod[];
  readonly nodes: readonly KubernetesNode[];
}

export interface HostPull {
  readonly host: string;
  readonly state: 'done' | 'skipped' | 'pulling' | 'failing';
  readonly detail: string;
}

export interface PullWaitOptions {
  readonly kubernetes: Pick<KubernetesApi, 'daemonSet' | 'pods' | 'nodes'>;
  readonly namespace: string;
  readonly daemonSet: string;
  readonly clock: Clock;
  readonly report: (line: string) => void;
}

/** Resolves when no host is pulling or failing. */
export async function waitForImages(options: PullWaitOptions): Promise<HostPull[]> {
  const { clock, report } = options;
  const startMs = clock.nowMs();
  let failingSinceMs = new Map<string, number>();
  let lastProgress = '';
  for (; ; await pause(clock, POLL_MS)) {
    const hosts = await readPulls(options);
    const nowMs = clock.nowMs();
    const pending = hosts.filter(({ state }) => state === 'pulling' || state === 'failing');
    if (pending.length === 0) return hosts;
    const failing = pending.filter(({ state }) => state === 'failing');
    const previous = failingSinceMs;
    failingSinceMs = new Map(failing.map(({ host }) => [host, previous.get(host) ?? nowMs]));
    if ([...failingSinceMs.values()].some((sinceMs) => nowMs - sinceMs >= PATIENCE_MS)) throw refusal(failing);
    if (nowMs - startMs >= TIMEOUT_MS) throw refusal(pending);
    const progress = `Waiting for ${abridge(pending.map(({ host }) => host)).join(', ')}.`;
    if (progress !== lastProgress) report(progress);
    lastProgress = progress;
  }
}

async function readPulls({ kubernetes, namespace, daemonSet: name }: PullWaitOptions): Promise<HostPull[]> {
  try {
    const daemonSet = await kubernetes.daemonSet(namespace, name);
    // The Nodes are listed last, so that each pod's Node is included unless it was deleted.
    return assessPulls({ daemonSet, pods: await kubernetes.pods(namespace), nodes: await kubernetes.nodes() });
  } catch (error) {
    const { message } = ArchipelagoError.from(error, 'reading the pods');
    return [{ host: 'all hosts', state: 'failing', detail: message }];
  }
}

export function assessPulls({ daemonSet, pods, nodes }: PullResources): HostPull[] {
  const podsByHost = Map.groupBy(pods, hostOf);
  const hosts = nodes.flatMap((node) => {
    const own = podsByHost.get(node.metadata.name) ?? [];
    // Helm does not wait until the pods of an earlier hook are gone.
    const pull = own.find(({ metadata }) => metadata.ownerReferences.some(({ uid }) => uid === daemonSet.metadata.uid));
    return pull === undefined ? [] : [{ host: node.metadata.name, ...assessHost(node, pull, own) }];
  });
  const { observedGeneration, desiredNumberScheduled } = daemonSet.status;
  if (observedGeneration > 0 && hosts.length >= desiredNumberScheduled) return hosts;
  const detail = `the DaemonSet ${daemonSet.metadata.name} has not created all its pods`;
  return [...hosts, { host: 'further hosts', state: 'pulling', detail }];
}

function assessHost(node: KubernetesNode, pull: Pod, pods: readonly Pod[]): Omit<HostPull, 'host'> {
  if (pull.status.phase === 'Running') return { state: 'done', detail: 'it has pulled the images' };
  if (node.metadata.labels[SKIP_LABEL] === 'true')
    return { state: 'skipped', detail: `it has the label ${SKIP_LABEL}` };
  if (node.spec.taints.some(({ key }) => key === OUT_OF_SERVICE))
    return { state: 'skipped', detail: 'it is out of service' };
  const unavailability = findUnavailability(node, pull);
  if (unavailability === null) {
    const failure = findFailure(pull);
    return failure === null
      ? { state: 'pulling', detail: 'it is still pulling' }
      : { state: 'failing', detail: failure };
  }
  if (!pods.some(({ metadata }) => NODE_POD_LABEL in metadata.labels))
    return { state: 'skipped', detail: `it runs no node, and ${unavailability}` };
  // A lost host must not prevent a change of the voters, a recovery, or the rollback of a refused upgrade.
  const present = new Set(pods.flatMap(pulledImages));
  if (containersOf(pull).every(({ image }) => present.has(image)))
    return { state: 'done', detail: 'its pods use the images' };
  return { state: 'failing', detail: unavailability };
}

function findUnavailability(node: KubernetesNode, pull: Pod): string | null {
  if (!node.status.conditions.some(({ type, status }) => type === 'Ready' && status === 'True'))
    return 'its Node is not ready';
  // As under disk pressure, which a change of the values may have to repair.
  if (pull.status.phase === 'Failed') return `kubelet has refused the pod: ${pull.status.message}`;
  const refused = pull.status.conditions.find(({ type, status }) => type === 'PodScheduled' && status === 'False');
  return refused === undefined ? null : `it accepts no further pod: ${refused.message}`;
}

function findFailure(pull: Pod): string | null {
  for (const { name, state, restartCount } of statusesOf(pull)) {
    const { image } = containersOf(pull).find((container) => container.name === name)!;
    const { waiting, terminated } = state;
    if (terminated?.exitCode === 0) continue;
    if (terminated !== undefined || restartCount > 0) return `${image} does not run there`;
    if (waiting !== undefined && !STARTING.includes(waiting.reason))
      return `${image}: ${waiting.reason}: ${waiting.message}`;
  }
  return null;
}

/** Until it is scheduled, the pod of a DaemonSet has its host only in its affinity. */
function hostOf({ spec }: Pod): string | undefined {
  const terms = spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms;
  return spec.nodeName ?? terms?.[0]?.matchFields?.[0]?.values[0];
}

const containersOf = ({ spec }: Pod) => [...spec.initContainers, ...spec.containers];
const statusesOf = ({ status }: Pod) => [...status.initContainerStatuses, ...status.containerStatuses];

/** A status may name its image by another tag, so the name comes from the pod's specification. */
function pulledImages(pod: Pod): string[] {
  const pulled = statusesOf(pod).flatMap(({ name, imageID }) => (imageID === '' ? [] : [name]));
  return containersOf(pod).flatMap(({ name, image }) => (pulled.includes(name) ? [image] : []));
}

function abridge(items: readonly string[]): readonly string[] {
  return items.length > MAX_LISTED ? [...items.slice(0, MAX_LISTED), `${items.length - MAX_LISTED} more`] : items;
}

function refusal(hosts: readonly HostPull[]): ArchipelagoError {
  const reasons = abridge(hosts.map(({ host, detail }) => `${host}: ${detail}`)).join('; ');
  const message = `the images are missing on ${plural(hosts.length, 'host')}, so no node was stopped (${reasons})`;
  return new ArchipelagoError('unavailable', message, {
    hint:
      'fix the cause, and repeat the command. For a host that is down, delete its Node, or run ' +
      `\`kubectl label node HOST ${SKIP_LABEL}=true\``,
  });
}
