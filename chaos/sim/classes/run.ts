/** What the actors of one run share. */
import { ArchipelagoError, type Prng } from '../../../src/base/index.ts';
import type { Registry } from '../../../src/registry/index.ts';
import { Violation } from '../../checkers/checker.ts';
import type { Node } from '../model/cluster/node.ts';
import { ClassesCluster } from './cluster.ts';

type Property =
  /** A read returns acknowledged data, and a snapshot never changes. */
  | 'correct-data'
  /** A request fails only with an error that a fault explains. */
  | 'available'
  /** What a snapshot names, or an upload has stored, is in the pool of a listed class. */
  | 'no-object-lost'
  /** A search never misses an object that exists. */
  | 'found-if-present'
  | 'healed-in-every-copy'
  /** After an undisturbed move, each object is only in the target. */
  | 'no-duplicate';

/** A request to a node that has died never ends. */
const DEATH_POLL_MS = 200;

export class Run {
  readonly random: Prng;
  readonly cluster: ClassesCluster;
  readonly counts: Record<string, number> = {};
  readonly history: string[] = [];
  /** While this is true, faults and admin requests start. */
  isDisturbed = true;
  private readonly failure = Promise.withResolvers<never>();
  private readonly tasks = new Set<Promise<unknown>>();
  private lastNumber = 0;

  constructor(random: Prng) {
    this.random = random;
    this.cluster = new ClassesCluster(random.fork());
    this.cluster.onWarning = (text) => this.remark(text);
  }

  get registry(): Registry {
    return this.cluster.log.registry;
  }

  /** Advances time until `work` ends, or until any actor fails. */
  execute(work: Promise<void>): Promise<void> {
    return this.cluster.time.until(Promise.race([work, this.failure.promise]));
  }

  /** Runs `work` in the background. Its failure ends the run. */
  spawn(work: Promise<unknown>): void {
    const task = work.catch(this.failure.reject).finally(() => this.tasks.delete(task));
    this.tasks.add(task);
  }

  async whenIdle(): Promise<void> {
    while (this.tasks.size > 0) await Promise.all(this.tasks);
  }

  /** Ends the run, also if the code under test catches the error. */
  violate(property: Property, message: string): never {
    const violation = new Violation(property, message);
    this.failure.reject(violation);
    throw violation;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.cluster.time.scheduler.in(ms, resolve));
  }

  /** Resolves to the result, or to the error of the product. The death of the node counts as `unavailable`. */
  async at<Result>(node: Node, request: Promise<Result>): Promise<Result | ArchipelagoError> {
    const isDead = () => this.cluster.nodes.get(node.name) !== node;
    const outcome = request.catch((error: unknown) => {
      if (error instanceof ArchipelagoError && error.code !== 'internal') return error;
      throw error;
    });
    const waiting = Symbol('waiting');
    while (!isDead()) {
      const result = await Promise.race([outcome, this.sleep(DEATH_POLL_MS).then(() => waiting)]);
      if (result !== waiting && !isDead()) return result as Result | ArchipelagoError;
    }
    // The request of a dead node has no effect on the run.
    outcome.catch(() => undefined);
    return new ArchipelagoError('unavailable', `node ${node.name} has died`);
  }

  pick<Item>(items: Iterable<Item>): Item | undefined {
    const all = [...items];
    return all.length === 0 ? undefined : all[this.random.below(all.length)];
  }

  anyNode(): Node {
    return this.pick(this.cluster.nodes.values())!;
  }

  uniqueNumber(): number {
    return ++this.lastNumber;
  }

  count(event: string): void {
    this.counts[event] = (this.counts[event] ?? 0) + 1;
  }

  note(event: string, details = ''): void {
    this.count(event);
    this.remark(`${event} ${details}`);
  }

  remark(text: string): void {
    this.history.push(`${this.cluster.time.scheduler.nowMs.toFixed(0).padStart(7)} ms  ${text}`);
  }
}
