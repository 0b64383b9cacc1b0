/**
 * The lifecycle soak. In each round the operators work first without faults and then under faults, and everything is
 * read through every node. At the end all nodes are killed, everything is read again, and the space must return.
 */
import { join } from 'node:path';
import { Prng } from '../../../src/base/index.ts';
import { type Cluster, prepareCluster } from '../cluster.ts';
import { crashesOf, saveLogs } from '../node-logs.ts';
import { countFor, type SoakOptions, type SoakResult } from '../soak.ts';
import { sleep } from '../wait.ts';
import type { Activities } from './activities/activity.ts';
import { diskCacheActivities } from './activities/disk-caches.ts';
import { ACTIVITIES } from './activities/index.ts';
import { audit, verify } from './checks.ts';
import { command } from './commands.ts';
import { type Subject, VolumeViolation } from './model.ts';
import { Nemesis } from './nemesis.ts';
import { OpenRequests } from './open-requests.ts';
import { Operator, type Site } from './operator.ts';
import { pick } from './random.ts';
import { checkSpace } from './space.ts';
import { create, destroy, migrate } from './steps.ts';

const OPERATORS = 16;
/** Faults continue for the nominal time, and beyond it on a machine that is too slow for this many. */
const MIN_FAULTS_A_MINUTE = 2;
const FAULTS_A_ROUND = 10;
/** Per operator and round. */
const CALM_ACTIVITIES = 2;
const MAX_THINK_MS = 1000;
/** Per operator. */
const MIN_VOLUMES = 2;
const MAX_OF_A_KIND = 3;
/** An activity that takes longer is stuck, even on a busy machine. */
const STUCK_MS = 180_000;
/** Per checker. Further violations print one line. */
const MAX_PRINTED_HISTORIES = 5;
const TRASH_RETENTION_MS = 7 * 86_400_000;
/** Small, so that the caches evict. */
const DISK_CACHE_SIZE = '16M';

export async function runLifecycle(options: SoakOptions, { hasDiskCaches = false } = {}): Promise<SoakResult> {
  const cluster = await prepareCluster(options.atEnd);
  const caches = hasDiskCaches ? join(cluster.directory, '..', 'caches') : null;
  const cacheArguments = caches === null ? [] : ['--disk-cache', caches, '--disk-cache-size', DISK_CACHE_SIZE];
  await cluster.up(...(options.upArguments ?? []), ...cacheArguments);
  await cluster.admin('n1').request('setTrashRetention', { body: { retentionMs: TRASH_RETENTION_MS } });
  let result: SoakResult | undefined;
  try {
    const counts = await new LifecycleRun(cluster, options, caches).run();
    const crashes = crashesOf(cluster);
    for (const crash of crashes) options.note(`VIOLATION (crash): ${crash}`);
    result = { ...counts, violations: counts.violations + crashes.length };
    return result;
  } finally {
    if (result?.violations !== 0) options.note(`the logs of the nodes are in ${saveLogs(cluster)}`);
  }
}

class LifecycleRun implements Site {
  readonly cluster: Cluster;
  readonly nemesis: Nemesis;
  readonly requests = new OpenRequests();
  isCalm = true;
  private readonly options: SoakOptions;
  private readonly prng: Prng;
  private readonly counts: Record<string, number> & { violations: number } = { violations: 0 };
  private readonly hasDiskCaches: boolean;
  private readonly activities: Activities;
  private readonly weightedActivities: readonly string[];
  private operators: Operator[];

  /** @param caches the directory of the nodes' disk caches, if they have any. */
  constructor(cluster: Cluster, options: SoakOptions, caches: string | null) {
    this.hasDiskCaches = caches !== null;
    this.activities = { ...ACTIVITIES, ...(caches !== null && diskCacheActivities(caches)) };
    this.weightedActivities = Object.entries(this.activities).flatMap(([name, { weight }]) =>
      Array<string>(weight).fill(name),
    );
    this.cluster = cluster;
    this.options = options;
    this.prng = new Prng(options.seed);
    this.nemesis = new Nemesis(cluster, this.prng.fork());
    this.operators = Array.from({ length: OPERATORS }, () => this.newOperator());
  }

  count(name: string): number {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
    return this.counts[name];
  }

  report({ checker, subject, message }: VolumeViolation): void {
    this.counts.violations++;
    this.options.note(`VIOLATION (${checker}) of ${subject.name}: ${message}`);
    if (this.count(`violations.${checker}`) <= MAX_PRINTED_HISTORIES)
      this.options.note(subject.history.format(this.nemesis.history));
  }

  async run(): Promise<SoakResult> {
    const { cluster, counts } = this;
    const { minutes, signal, note } = this.options;
    const startedMs = performance.now();
    const noteProgress = (stage: string) =>
      note(
        `${Math.round((performance.now() - startedMs) / 1000)} s: ${stage}; ${counts['commands']} commands, ${counts.violations} violations`,
      );
    const hasEnough = () => (counts['faults'] ?? 0) >= countFor(minutes, MIN_FAULTS_A_MINUTE);
    const isDone = () => signal.aborted || (hasEnough() && performance.now() >= startedMs + minutes * 60_000);
    while (!isDone()) {
      await this.round(isDone);
      noteProgress(`read everything after ${counts['faults']} faults`);
    }
    if (signal.aborted) return counts;
    if (this.hasDiskCaches && !counts['diskCache.hits'])
      this.report(new VolumeViolation('cache', this.operators[0]!, 'no node has had a hit in its disk cache'));
    this.nemesis.history.add('*** SIGKILL all nodes');
    await cluster.killAll();
    await cluster.up();
    await this.auditAll();
    noteProgress('read everything after a restart');
    // A retired operator may have left locked or protected volumes.
    if (counts['operators'] !== OPERATORS || this.operators.some(isRetired)) return counts;
    const janitor = new Operator('janitor', this, this.prng.fork());
    await this.guard(janitor, janitor, () => checkSpace(janitor));
    noteProgress('checked the space');
    return counts;
  }

  private async round(isDone: () => boolean): Promise<void> {
    this.operators = this.operators.map((operator) => (isRetired(operator) ? this.newOperator() : operator));
    this.isCalm = true;
    await this.workWhile((activities) => activities < CALM_ACTIVITIES);
    await this.sampleCacheHits();
    this.isCalm = false;
    let isOver = false;
    const working = this.workWhile(() => !isOver);
    try {
      for (let fault = 0; fault < FAULTS_A_ROUND && !isDone(); fault++) {
        await this.nemesis.strike();
        this.count('faults');
      }
    } finally {
      isOver = true;
    }
    await this.expectNoOpenRequest();
    await working;
    await this.auditAll();
    await this.sampleCacheHits();
  }

  private async expectNoOpenRequest(): Promise<void> {
    const { counts, nemesis } = this;
    for (const violation of await this.requests.expectEnded(nemesis.endedMs)) this.report(violation);
    const waitedMs = Math.round(performance.now() - nemesis.endedMs);
    counts['maxOpenAfterFaultMs'] = Math.max(counts['maxOpenAfterFaultMs'] ?? 0, waitedMs);
  }

  /** Keeps the highest sum, because the counter of a node restarts with its data process. */
  private async sampleCacheHits(): Promise<void> {
    const operator = this.operators.find((each) => !isRetired(each));
    if (!this.hasDiskCaches || operator === undefined) return;
    await this.guard(operator, operator, async () => {
      const { nodes } = await command(operator, operator, 'clusterStatus', {});
      const hits = nodes.reduce((sum, { probes }) => sum + (probes?.diskCache?.hits ?? 0), 0);
      this.counts['diskCache.hits'] = Math.max(this.counts['diskCache.hits'] ?? 0, hits);
    });
  }

  private async workWhile(condition: (activities: number) => boolean): Promise<void> {
    const work = async (operator: Operator) => {
      for (let activities = 0; condition(activities) && !isRetired(operator); activities++) {
        await this.guard(operator, operator, () => keepPopulation(operator));
        if (!this.isCalm) await sleep(operator.prng.below(MAX_THINK_MS));
        if (!isRetired(operator)) await this.runActivity(operator);
      }
    };
    await Promise.all(this.operators.map(work));
  }

  private runActivity(operator: Operator): Promise<void> {
    const { prng } = operator;
    const [name, volume] = [pick(prng, this.weightedActivities), pick(prng, operator.all('volume'))];
    const before = new Set(operator.volumes);
    operator.aim = prng.chance(0.9) ? this.nemesis.announced : null;
    operator.hasRacingAttempts = false;
    volume.history.add(`--- ${name}`);
    return this.guard(operator, volume, async () => {
      if (operator.aim !== null) await migrate(operator, volume, operator.aim.victim);
      await this.activities[name]!.run(operator, volume);
      // A read would give the volume an owner, which shields it from the victim's late requests.
      await operator.aim?.ended;
      for (const each of operator.volumes) if (each === volume || !before.has(each)) await verify(operator, each);
      this.count(`activities.${name}`);
    });
  }

  private async auditAll(): Promise<void> {
    await Promise.all(this.operators.map((operator) => this.guard(operator, operator, () => audit(operator))));
  }

  /** Reports a failure of `work`, and retires the operator, whose model is then invalid. */
  private async guard(operator: Operator, subject: Subject, work: () => Promise<void>): Promise<void> {
    if (isRetired(operator)) return;
    const stuck = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => stuck.reject(new VolumeViolation('liveness', subject, `stuck for ${STUCK_MS} ms`)),
      STUCK_MS,
    );
    try {
      await Promise.race([work(), stuck.promise]);
    } catch (error) {
      if (isRetired(operator)) return;
      this.report(
        error instanceof VolumeViolation ? error : new VolumeViolation('error', subject, `${(error as Error).stack}`),
      );
      operator.retired.abort();
    } finally {
      clearTimeout(timer);
    }
  }

  private newOperator(): Operator {
    const operator = new Operator(`op${this.count('operators')}`, this, this.prng.fork());
    this.options.atEnd(() => operator.retired.abort());
    return operator;
  }
}

function isRetired({ retired }: Operator): boolean {
  return retired.signal.aborted;
}

async function keepPopulation(operator: Operator): Promise<void> {
  while (operator.all('volume').length < MIN_VOLUMES) await create(operator);
  for (const kind of ['volume', 'snapshot'] as const)
    while (operator.all(kind).length > MAX_OF_A_KIND) await destroy(operator, pick(operator.prng, operator.all(kind)));
}
