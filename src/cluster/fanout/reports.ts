/**
 * The reports from which the leader knows each node's status, and which volumes have clients there. They only save
 * calls: a node without a current report is called. They are kept in memory, and count for one term.
 */
import { ArchipelagoError, type Clock, CoalescedRuns, type VolumeId } from '../../base/index.ts';
import type { Registry } from '../../registry/index.ts';
import type { ClusterLinks } from '../cluster-links.ts';
import type { Heartbeat } from '../protocol.ts';
import { type Attachments, MAX_REPORTED_VOLUMES, type MemberStatus, type NodeReport } from './methods.ts';

/** A report expires after this many heartbeat intervals. */
const REPORT_INTERVALS = 2.5;

export interface NodeReportsOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly renewMs: number;
  readonly registry: Pick<Registry, 'node'>;
  readonly raft: () => { status(): { leader: string | null; term: number } };
  readonly links: () => Pick<ClusterLinks, 'call' | 'isConnected'>;
  readonly status: () => MemberStatus;
  /** Requests them from the data process, which returns null until it has resumed its predecessor's clients. */
  readonly attachments: () => Promise<Attachments | null>;
  /** Receives this node's attachments in order, with all ids. */
  readonly onAttachments?: (attachments: Attachments) => void;
}

export class NodeReports {
  private readonly options: NodeReportsOptions;
  private readonly refreshes: CoalescedRuns;
  private attachments: Attachments | null = null;
  private idsAtStop: readonly VolumeId[] | null = [];
  /** The leader that has received this node's latest report. */
  private recipient: { readonly leader: string; readonly term: number } | null = null;
  private readonly received = new Map<string, { readonly report: NodeReport; readonly atMs: number }>();

  constructor(options: NodeReportsOptions) {
    this.options = options;
    // Without a response, the reports repeat the previous attachments. Those still include every served client.
    const refresh = () => options.attachments().then(this.update, () => undefined);
    this.refreshes = new CoalescedRuns(refresh);
  }

  // ---- as a node ----

  /** Requests the current attachments, because the data process does not report the end of a client. */
  refresh(): void {
    void this.refreshes.run();
  }

  /** Adds this node's report to a heartbeat for the current leader. It never delays the heartbeat. */
  addTo(heartbeat: Heartbeat): Heartbeat {
    this.refresh();
    const { leader, term } = this.options.raft().status();
    if (leader === null || this.attachments?.livenessEpoch !== heartbeat.livenessEpoch) return heartbeat;
    this.recipient = { leader, term };
    return { ...heartbeat, report: this.reportOf(this.attachments, term) };
  }

  /** Resolves when no leader relies on a report that precedes these attachments. Rejects if that is unconfirmed. */
  async register(attachments: Attachments): Promise<void> {
    this.update(attachments);
    const { recipient } = this;
    const { leader, term } = this.options.raft().status();
    // The leader of a later term has no report of this node yet.
    if (recipient === null || (leader !== null && term > recipient.term)) return;
    await this.options.links().call(recipient.leader, 'report', this.reportOf(attachments, recipient.term));
  }

  /** The clients that a stopping node disconnects stay in its reports, because they wait for its next start. */
  beginStop(last: Attachments | null): void {
    this.idsAtStop = (last ?? this.attachments)?.ids ?? null;
  }

  private readonly update = (attachments: Attachments | null): void => {
    if (attachments === null || precedes(attachments, this.attachments)) return;
    this.attachments = attachments;
    this.options.onAttachments?.(attachments);
  };

  private reportOf(attachments: Attachments, term: number): NodeReport {
    const all = attachments.ids && this.idsAtStop && new Set([...attachments.ids, ...this.idsAtStop]);
    const ids = all !== null && all.size <= MAX_REPORTED_VOLUMES ? [...all] : null;
    return { node: this.options.node, term, status: this.options.status(), attachments: { ...attachments, ids } };
  }

  // ---- as the leader ----

  receive(report: NodeReport | undefined): void {
    const { raft, registry, clock } = this.options;
    if (report?.term !== raft().status().term || registry.node(report.node) === null) return;
    const before = this.received.get(report.node)?.report;
    // A slow report must not replace one with a newer client.
    if (before?.term === report.term && precedes(report.attachments, before.attachments)) return;
    this.received.set(report.node, { report, atMs: clock.nowMs() });
  }

  forget(node: string): void {
    this.received.delete(node);
  }

  statuses(term: number): [string, MemberStatus][] {
    return this.current(term).map(({ node, status, attachments }) => [
      node,
      { ...status, clients: attachments.clients },
    ]);
  }

  clients(term: number, ids: readonly VolumeId[]): [string, VolumeId[]][] {
    const wanted = new Set(ids);
    return this.current(term).flatMap(({ node, attachments }): [string, VolumeId[]][] =>
      attachments.ids === null ? [] : [[node, attachments.ids.filter((id) => wanted.has(id))]],
    );
  }

  /** Returns the recent reports of healthy nodes. Any other node may have clients that it could not register. */
  private current(callerTerm: number): NodeReport[] {
    const { node, raft, registry, links, clock, renewMs } = this.options;
    const { leader, term } = raft().status();
    if (leader !== node || term < callerTerm)
      throw new ArchipelagoError('unavailable', `node ${node} does not lead the cluster in term ${callerTerm}`);
    const oldestMs = clock.nowMs() - REPORT_INTERVALS * renewMs;
    const isCurrent = (report: NodeReport) =>
      report.term === term &&
      report.status.lease &&
      report.attachments.livenessEpoch === registry.node(report.node)?.livenessEpoch &&
      links().isConnected(report.node);
    return [...this.received.values()].flatMap(({ report, atMs }) =>
      atMs >= oldestMs && isCurrent(report) ? report : [],
    );
  }
}

function precedes(a: Attachments, b: Attachments | null): boolean {
  return b !== null && (a.livenessEpoch - b.livenessEpoch || a.sequence - b.sequence) < 0;
}
