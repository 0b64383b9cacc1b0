/** One attempt to change a volume, bound to the state that this node saw when it looked the volume up (ADR 36). */
import { ArchipelagoError, hasReason } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeMethods } from '../../cluster/protocol.ts';
import type { Basis, BoundType, Command, CommandValues, NodeRecord, VolumeRecord } from '../../registry/index.ts';
import type { ParametersOf, ResultOf } from '../../rpc/index.ts';
import { type Binding, lateRequestError, ownershipEpoch } from '../../volume/index.ts';

type BoundMethod = 'snapshot' | 'handOver' | 'own' | 'release' | 'resize' | 'remove';

export class VolumeChange {
  readonly record: VolumeRecord;
  private readonly cluster: ClusterAccess;
  private readonly signal: AbortSignal | undefined;
  private readonly revisions: Basis['revisions'];
  /** The sender, and the receiver once the change is sent. */
  private readonly nodes = new Map<string, NodeRecord>();

  /** `record` must be current in the local registry. Once `signal` has aborted, nothing is sent or proposed. */
  constructor(cluster: ClusterAccess, record: VolumeRecord, signal?: AbortSignal) {
    this.cluster = cluster;
    this.record = record;
    this.signal = signal;
    this.revisions = cluster.registry.revisionsOf(record.id);
    this.bindTo(cluster.node);
    refuseAbandoned(signal);
  }

  /** Throws unless the lookup has found this revision of the settings. The basis extends that check to the commit. */
  requireRevision(revision: number): void {
    const { settings } = this.revisions;
    if (settings === revision) return;
    const message = `volume '${this.record.name}' has the revision ${settings}, not ${revision}`;
    throw new ArchipelagoError('conflict', message, { hint: 'read the volume again, and decide by its new state' });
  }

  async propose<Type extends BoundType>(command: Command & { type: Type }): Promise<CommandValues[Type]> {
    refuseAbandoned(this.signal);
    return this.cluster.propose<Type>({ ...command, basis: this.basis });
  }

  /** Sends the change to `node`: by default the owner, or this node if the volume has none. */
  async send<Name extends BoundMethod>(
    method: Name,
    parameters: Omit<ParametersOf<NodeMethods, Name>, 'id' | keyof Binding>,
    node = this.cluster.ownerOf(this.record),
  ): Promise<ResultOf<NodeMethods, Name>> {
    const { cluster, record } = this;
    const epoch = ownershipEpoch(record);
    refuseAbandoned(this.signal);
    // The owner would refuse it too, but it may have lost the volume because it is unresponsive.
    if (this.hasOwnershipChanged) throw lateRequestError(record, epoch);
    const livenessEpoch = this.bindTo(node)?.livenessEpoch;
    const request = { ...parameters, id: record.id, epoch, livenessEpoch, basis: this.basis };
    return cluster.atNode(node, method, request as never, undefined, this.signal).catch((error: unknown) => {
      // The request was withdrawn from the queue of the link.
      if (error === this.signal?.reason) refuseAbandoned(this.signal);
      if (!hasReason(error, 'hung-in-flight')) throw error;
      return this.isVoid(method, node, request).then((isVoid) => {
        throw isVoid ? lateRequestError(record, epoch) : error;
      });
    });
  }

  /** Returns true if the registry proves that a request to a hung node has had no effect, and can never have one. */
  private async isVoid(method: BoundMethod, node: string, request: object): Promise<boolean> {
    const { cluster, record, revisions } = this;
    const { registry } = cluster;
    // Without a quorum, the outcome stays unknown.
    const [barrier] = await Promise.allSettled([cluster.barrier()]);
    const [before, receiver] = [this.nodes.get(node), registry.node(node)];
    // The basis has the receiver only if that had a lease. With its end, the registry refuses the request.
    const hasLeaseEnded = before?.alive && !(receiver?.alive && receiver.livenessEpoch === before.livenessEpoch);
    const current = registry.recordById(record.id);
    if (barrier.status === 'rejected' || !hasLeaseEnded || current === null) return false;
    const { content, snapshots } = registry.revisionsOf(record.id);
    if (content !== revisions.content) return false;
    // A rename or a removal of the new snapshot would have advanced the revision.
    if (method === 'snapshot')
      return snapshots === revisions.snapshots && !registry.isTaken(Reflect.get(request, 'name'));
    // The one new ownership is a takeover, or else this handover, whose repetition then moves nothing.
    return method !== 'handOver' || current.epoch <= record.epoch + 1;
  }

  /** True if the local registry no longer has the state of the lookup. */
  get isOutdated(): boolean {
    const { registry } = this.cluster;
    const { id } = this.record;
    return registry.recordById(id) !== this.record || registry.revisionsOf(id) !== this.revisions || this.hasStalled;
  }

  /** True if other commands may have changed the volume's content while this attempt was stalled. */
  get wasOvertaken(): boolean {
    return this.hasStalled && this.cluster.registry.revisionsOf(this.record.id).content !== this.revisions.content;
  }

  private get hasOwnershipChanged(): boolean {
    const current = this.cluster.registry.recordById(this.record.id);
    return current === null || ownershipEpoch(current) !== ownershipEpoch(this.record);
  }

  private get hasStalled(): boolean {
    return [...this.nodes.values()].some(({ name, livenessEpoch, alive }) => {
      const current = this.cluster.registry.node(name);
      return current?.livenessEpoch !== livenessEpoch || current.alive !== alive;
    });
  }

  private get basis(): Basis {
    // The control process of an expired node still serves commands.
    const nodes = [...this.nodes.values()].flatMap(({ name, livenessEpoch, alive }) =>
      alive ? { node: name, livenessEpoch } : [],
    );
    return { revisions: this.revisions, nodes };
  }

  private bindTo(name: string): NodeRecord | null {
    const node = this.nodes.get(name) ?? this.cluster.registry.node(name);
    if (node !== null) this.nodes.set(name, node);
    return node;
  }
}

/**
 * Throws if the client of a request has left. A request can wait in the socket of a stalled process for any time; after
 * a read barrier, the process has also noticed the end of that connection.
 */
export function refuseAbandoned(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new ArchipelagoError('cancelled', 'the request was cancelled before it took effect');
}
