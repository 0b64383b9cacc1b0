/** The health rules for storage classes, and for the moves between them. */
import type { ClassSpaceView, ClusterView } from '../../cluster.ts';
import type { ClassProbe } from '../../probes.ts';
import type { HealthFacts } from '../facts.ts';
import {
  argumentOf,
  causeOf,
  type HealthProblem,
  listOf,
  namesOf,
  problemOf,
  type RuleResults,
  sentenceOf,
} from '../problem.ts';
import { describeQuotas, describeScarcity, type Scarcity } from './space.ts';

/** A move retries by itself, and a restart of a node makes it wait briefly. */
const MOVE_WAIT_MS = 120_000;

export function checkClasses({ cluster, waitingMoves = [], nowMs }: HealthFacts): RuleResults {
  const moves = waitingMoves.filter(({ since }) => nowMs - Date.parse(since) >= MOVE_WAIT_MS);
  return [
    ...checkAccess(cluster),
    ...checkSpace(cluster.store.classes ?? []),
    problemOf('move-waiting', 'volume', moves, () => ({
      message: `The move of ${namesOf('volume', moves)} has been waiting for minutes.${causeOf(moves)}`,
      hint: `Remove the cause, or run \`archipelago volume move ${argumentOf(moves, 'NAME')} --cancel\`.`,
    })),
  ];
}

function checkAccess(cluster: ClusterView): RuleResults {
  const [waiting, failing] = [faultsOf(cluster, 'unresponsive'), faultsOf(cluster, 'failing')];
  const where = (faults: typeof waiting) =>
    listOf(faults, ({ name, nodes }) => `${name} (on ${namesOf('node', nodes)})`);
  const keysOf = (faults: typeof waiting) => () =>
    faults.flatMap(({ name, nodes }) => nodes.map((node) => `${name} ${node.name}`));
  return [
    problemOf('class-unresponsive', 'class', waiting, () => ({
      message: `The pool of a class is unresponsive: ${where(waiting)}. I/O to its data is blocked.`,
      hint: 'Find its inactive placement groups with `ceph health detail`. No restart is needed when it is back.',
      keys: keysOf(waiting),
    })),
    problemOf('class-failing', 'class', failing, (_, { hint }) => ({
      message: `A class is unusable: ${where(failing)}. I/O to its data fails.${causeOf(failing)}`,
      hint: hint === undefined ? 'Check its pool with `ceph osd pool ls detail`.' : sentenceOf(hint),
      keys: keysOf(failing),
    })),
    problemOf('class-unfinished', 'class', faultsOf(cluster, 'unfinished'), (classes) => ({
      message: `The creation or removal of ${classesOf(classes)} is not finished, so no new volume can use it.`,
      hint: 'Unless `archipelago class rm` is still running, repeat it. To keep the class, repeat `class create`.',
    })),
  ];
}

/** Returns one fault for each class. A node whose whole store is faulty has a finding of its own. */
function faultsOf({ nodes }: ClusterView, state: ClassProbe['state']) {
  const faults = new Map<string, ClassProbe & { readonly nodes: { readonly name: string }[] }>();
  for (const { name, probes } of nodes)
    for (const fault of probes?.store.state === 'ok' ? (probes.classes ?? []) : []) {
      if (fault.state !== state) continue;
      if (!faults.has(fault.name)) faults.set(fault.name, { ...fault, nodes: [] });
      faults.get(fault.name)!.nodes.push({ name });
    }
  return [...faults.values()];
}

function checkSpace(classes: readonly ClassSpaceView[]): (HealthProblem | false)[] {
  const full = classes.filter(({ availableBytes }) => availableBytes === 0);
  const scarce = classes.flatMap((each) => {
    const scarcity = findScarcity(each);
    return scarcity === null ? [] : { ...scarcity, name: each.name };
  });
  const worst = scarce.find(({ severity }) => severity === 'critical') ?? scarce[0];
  const others = scarce.filter((each) => each !== worst);
  const hint =
    'Move volumes to another class with `archipelago volume move`, remove data and run `archipelago gc run`, ' +
    'or add OSDs or raise the quota of the pool.';
  return [
    problemOf('class-full', 'class', full, () => ({
      message: `No space is free in ${classesOf(full)}. Writes of new data, snapshots and uploads fail there.`,
      hint,
    })),
    problemOf('class-nearly-full', 'class', scarce, () => ({
      severity: worst!.severity,
      message: worst!.message + (others.length === 0 ? '' : ` Space is also short in ${classesOf(others)}.`),
      hint: worst!.hint ?? hint,
    })),
  ];
}

function findScarcity({ name, usedBytes, availableBytes, quotas = [] }: ClassSpaceView): Scarcity | null {
  if (usedBytes === null || !availableBytes) return null;
  return (
    describeScarcity(`Class ${name}`, { usedBytes, availableBytes }) ?? describeQuotas(quotas, ` of class ${name}`)
  );
}

function classesOf(classes: readonly { readonly name: string }[]): string {
  return `${classes.length === 1 ? 'class' : 'classes'} ${listOf(classes)}`;
}
