/**
 * Whether this node is drained. The registry decides on maintenance. A plain drain is kept in this process, so that it
 * needs no quorum and ends with a restart, and is also published in the registry.
 */
import type { Log } from '../../base/index.ts';
import type { DataChannel } from '../../cluster/data-child.ts';
import type { Propose } from '../../cluster/proposing.ts';
import type { DrainBinding } from '../../cluster/protocol.ts';
import { drainEndedError, type NodeRecord, type Registry, resumptionsOf } from '../../registry/index.ts';

export interface DrainMarkOptions {
  readonly node: string;
  readonly registry: Registry;
  readonly propose: Propose;
  readonly log: Log;
}

export class DrainMark {
  private readonly options: DrainMarkOptions;
  /** The number of resumptions that preceded the plain drain. A higher one in the registry ends it. */
  private drainedAfter: number | null = null;
  private channel: Pick<DataChannel, 'notify'> | null = null;
  private isDataProcessDrained = false;
  /** The record for which the drain was last proposed. A refusal means that a newer record follows. */
  private publishedFor: NodeRecord | null = null;

  constructor(options: DrainMarkOptions) {
    this.options = options;
    options.registry.onChange(({ kind }) => {
      if (kind === 'node' || kind === 'reset') this.propagate();
    });
  }

  get mode(): NodeRecord['drained'] {
    const { record, drainedAfter } = this;
    if (record?.drained === 'maintenance') return 'maintenance';
    return drainedAfter !== null && drainedAfter >= resumptionsOf(record) ? 'until-restart' : undefined;
  }

  /** Must be called for each data process, before its activation. */
  use(channel: Pick<DataChannel, 'notify'>): void {
    this.channel = channel;
    this.isDataProcessDrained = false;
    this.propagate();
  }

  /** Throws `conflict` if the request belongs to a drain that has been ended. */
  set({ resumptions = resumptionsOf(this.record), continues }: DrainBinding): void {
    if (resumptions < resumptionsOf(this.record) || (continues && !this.mode)) throw drainEndedError(this.options.node);
    this.drainedAfter = Math.max(resumptions, this.drainedAfter ?? 0);
    this.propagate();
  }

  private get record(): NodeRecord | null {
    return this.options.registry.node(this.options.node);
  }

  private propagate(): void {
    const isDrained = this.mode !== undefined;
    if (isDrained !== this.isDataProcessDrained) this.channel?.notify(isDrained ? 'avoidIndex' : 'endDrain', {});
    this.isDataProcessDrained = isDrained;
    if (isDrained) this.publish();
  }

  private publish(): void {
    const { propose, log } = this.options;
    const { record } = this;
    if (record === null || record.drained || record === this.publishedFor) return;
    this.publishedFor = record;
    const { name, livenessEpoch } = record;
    propose<'noteDrain'>({ type: 'noteDrain', name, livenessEpoch, resumptions: resumptionsOf(record) }).catch(
      (error: unknown) => log.debug({ error: String(error) }, 'the drain of this node was not published'),
    );
  }
}
