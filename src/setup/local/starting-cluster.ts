/**
 * Sends the requests of `up` to the nodes of a starting cluster. Each is retried until it succeeds, a daemon exits, or
 * the start is aborted.
 */

import type { ClusterView } from '../../api/admin.ts';
import { AdminClient, type AdminRequest } from '../../api/client/client.ts';
import { describeWait, waitHint } from '../../api/floor.ts';
import { ArchipelagoError, type Clock, type ErrorCode, pause } from '../../base/index.ts';
import { wasRemoved } from '../../daemon/layout.ts';
import type { ClusterEnvironment, Daemon, LocalNode } from './daemons.ts';
import type { StartMonitor } from './start-monitor.ts';

/** A slow node can take many seconds to respond, and a retry would only add to its load. */
const REQUEST_TIMEOUT_MS = 60_000;
/** After the first polls the interval grows, so that polling takes little CPU time from slow nodes. */
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 500;
const FAST_POLLS = 40;

export interface ReadyNode {
  readonly node: LocalNode;
  /** The node's cluster status when it became ready. */
  readonly view: ClusterView;
}

export class StartingCluster {
  private readonly daemons: readonly Daemon[];
  private readonly monitor: StartMonitor;
  private readonly environment: ClusterEnvironment;
  private readonly signal: AbortSignal;

  /** `signal` aborts all waits and all requests in flight. */
  constructor(daemons: readonly Daemon[], monitor: StartMonitor, environment: ClusterEnvironment, signal: AbortSignal) {
    this.daemons = daemons;
    this.monitor = monitor;
    this.environment = environment;
    this.signal = signal;
  }

  /**
   * Waits until every node has a leader and a lease. A node that was removed from the cluster exits, and is left out of
   * the result.
   */
  async waitUntilReady(nodes: readonly LocalNode[]): Promise<{ members: ReadyNode[]; leader: string }> {
    let leader = '';
    const waits = nodes.map((node) =>
      this.poll<ReadyNode[]>(async () => {
        const { name, directory } = node.paths;
        if (wasRemoved(directory)) {
          this.environment.note(`node ${name} was removed from the cluster; ${directory} can be deleted`);
          this.monitor.removeNode(name);
          return [];
        }
        const view = await this.probe(node);
        leader = view?.leader ?? leader;
        return view === null ? null : [{ node, view }];
      }),
    );
    const members = (await Promise.all(waits)).flat().filter(({ node }) => !wasRemoved(node.paths.directory));
    return { members, leader };
  }

  /** Names the following requests in progress lines and errors. */
  beginStep(name: string): void {
    this.monitor.beginStep(name);
  }

  /**
   * Retries a request on transient errors, since the leader may change during a start. The request must be idempotent.
   */
  retry<Value>(node: LocalNode, send: (request: AdminRequest) => Promise<Value>): Promise<Value> {
    return this.poll(() =>
      send(this.clientOf(node).request).catch((error: unknown) => {
        const { code, message } = ArchipelagoError.from(error, `node ${node.paths.name}`);
        if (!isTransient(code)) throw error;
        this.monitor.stepFailed(message);
        return null;
      }),
    );
  }

  /** Repeats `attempt` until it returns a value. */
  async poll<Value>(attempt: () => Promise<Value | null>): Promise<Value> {
    for (let count = 0; ; count++) {
      this.signal.throwIfAborted();
      for (const daemon of this.daemons) {
        const failure = daemon.failure();
        if (failure !== null && !wasRemoved(daemon.node.paths.directory)) throw failure;
      }
      const value = await attempt();
      if (value !== null) return value;
      await pause(this.environment.clock, count < FAST_POLLS ? MIN_POLL_MS : MAX_POLL_MS, this.signal);
    }
  }

  /** Returns the node's cluster status, or null while it is not ready. */
  private async probe(node: LocalNode): Promise<ClusterView | null> {
    const { name } = node.paths;
    try {
      // Check the lease first: a node with a lease has its current version in its registry, so the status that follows
      // has it too.
      const hasLease = await this.hasLease(node);
      const view = await this.clientOf(node).request('clusterStatus');
      const stage = view.leader === null ? 'noLeader' : !view.quorum ? 'noQuorum' : !hasLease ? 'noLease' : 'ready';
      // A node whose store refuses it takes no part in elections.
      const cause = view.nodes.find((each) => each.name === name)?.probes?.dataProcess.error;
      // The nodes that this call has started register their new version in a moment.
      const older = view.waitsFor?.filter((each) => !this.daemons.some(({ node }) => node.paths.name === each.name));
      const wait = older?.length ? `it ${describeWait(older)}: ${waitHint(older)}` : null;
      this.monitor.setStage(name, stage, cause ?? wait);
      return stage === 'ready' ? view : null;
    } catch (error) {
      const { code, message } = ArchipelagoError.from(error, `node ${name}`);
      this.monitor.setStage(name, 'starting', isTransient(code) ? null : message);
      return null;
    }
  }

  private async hasLease(node: LocalNode): Promise<boolean> {
    try {
      await this.clientOf(node).checkReady();
      return true;
    } catch (error) {
      if (ArchipelagoError.from(error, 'the readiness probe').code === 'unavailable') return false;
      throw error;
    }
  }

  private clientOf({ config }: LocalNode): AdminClient {
    const clock = expiringAt(this.signal, this.environment.clock);
    return new AdminClient(config.http.socket, clock, { timeoutMs: REQUEST_TIMEOUT_MS });
  }
}

function isTransient(code: ErrorCode): boolean {
  return code === 'unavailable' || code === 'timeout';
}

/**
 * Returns a clock whose timers also fire when `signal` aborts. A request that uses it for its timeout then closes its
 * socket, so the process can exit.
 */
function expiringAt(signal: AbortSignal, clock: Clock): Clock {
  return {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    setTimer(delayMs, callback) {
      const cancelled = new AbortController();
      void pause(clock, delayMs, AbortSignal.any([signal, cancelled.signal])).then(() => {
        if (!cancelled.signal.aborted) callback();
      });
      return { cancel: () => cancelled.abort() };
    },
  };
}
