/** This node's part in requests that concern many members: as their origin, as a relay, and as the leader. */
import type { VolumeId } from '../../base/index.ts';
import type { Handlers } from '../../rpc/index.ts';
import type { FANOUT_METHODS, MemberStatus } from './methods.ts';
import { FanoutRelay, type FanoutRelayOptions } from './relay.ts';
import { NodeReports, type NodeReportsOptions } from './reports.ts';

export type FanoutOptions = NodeReportsOptions & FanoutRelayOptions & { readonly raft: () => RaftView };
type RaftView = { status(): { leader: string | null; term: number; voters: readonly string[] } };

export class Fanout {
  readonly relay: FanoutRelay;
  readonly reports: NodeReports;
  private readonly options: FanoutOptions;

  constructor(options: FanoutOptions) {
    this.options = options;
    this.relay = new FanoutRelay(options);
    this.reports = new NodeReports(options);
  }

  readonly methods: Handlers<typeof FANOUT_METHODS> = {
    relay: (request) => this.relay.serve(request),
    report: (report) => this.reports.receive(report),
    reportedStatuses: ({ term }) => this.reports.statuses(term),
    reportedClients: ({ term, ids }) => this.reports.clients(term, ids),
  };

  /** Returns the statuses that the leader has. The caller must call the other nodes. */
  reportedStatuses(): Promise<Map<string, MemberStatus>> {
    return this.fromLeader((leader, term) => this.options.links().call(leader, 'reportedStatuses', { term }));
  }

  /**
   * Returns, by node, those of `ids` that may have clients there. A node without an entry may have clients of all.
   * After a read barrier, this covers every client that had attached before the barrier.
   */
  reportedClients(ids: readonly VolumeId[]): Promise<Map<string, VolumeId[]>> {
    return this.fromLeader((leader, term) => this.options.links().call(leader, 'reportedClients', { term, ids }));
  }

  private async fromLeader<Value>(call: (leader: string, term: number) => Promise<[string, Value][]>) {
    const { node, raft, links } = this.options;
    const { leader, term } = raft().status();
    const isReachable = leader !== null && (leader === node || links().isConnected(leader));
    if (!isReachable) return new Map<string, Value>();
    // Without reports, the caller calls every node.
    return new Map(await call(leader, term).catch(() => []));
  }
}
