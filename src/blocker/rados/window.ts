/**
 * Limits the operations in flight, so that those of one flow, such as a volume, cannot block the other flows.
 *
 * An operation starts if it fits the shared limit, or if its flow is below the guaranteed share. Waiting flows take
 * turns, and the operations of one flow start in order. Callers must bound the number of waiting operations.
 */

export interface WindowLimits {
  readonly sharedOperations: number;
  readonly sharedBytes: number;
  /** A flow below both of these starts another operation, of any size. */
  readonly guaranteedOperations: number;
  readonly guaranteedBytes: number;
}

export interface WindowEntry<Entry> {
  readonly flow: number;
  readonly chargedBytes: number;
  /** The next waiting operation of the same flow. */
  next: Entry | null;
}

interface Flow<Entry> {
  operations: number;
  bytes: number;
  firstWaiting: Entry | null;
  lastWaiting: Entry | null;
}

export class Window<Entry extends WindowEntry<Entry>> {
  /** The operations in flight, by slot. It grows on demand. */
  readonly slots: (Entry | null)[] = [];
  waiting = 0;
  limits: WindowLimits;
  private readonly maxSlots: number;
  private readonly start: (slot: number, entry: Entry) => void;
  private readonly freeSlots: number[] = [];
  private readonly flows = new Map<number, Flow<Entry>>();
  /** The flows with waiting operations, in the order of their turns. */
  private readonly turns = new Set<Flow<Entry>>();
  private operations = 0;
  private bytes = 0;

  /** `maxSlots` also limits the guaranteed shares. `start` must not call back into the window. */
  constructor(maxSlots: number, limits: WindowLimits, start: (slot: number, entry: Entry) => void) {
    this.maxSlots = maxSlots;
    this.limits = limits;
    this.start = start;
  }

  submit(entry: Entry): void {
    let flow = this.flows.get(entry.flow);
    if (flow === undefined) {
      flow = { operations: 0, bytes: 0, firstWaiting: null, lastWaiting: null };
      this.flows.set(entry.flow, flow);
    }
    if (flow.lastWaiting !== null) {
      flow.lastWaiting.next = entry;
    } else if (this.isBelowGuarantee(flow) || (this.waiting === 0 && this.fitsShared(entry))) {
      this.admit(flow, entry);
      return;
    } else {
      flow.firstWaiting = entry;
      this.turns.add(flow);
    }
    flow.lastWaiting = entry;
    this.waiting++;
  }

  /** Frees the slot of a completed operation, and starts the operations that fit now. */
  release(slot: number): void {
    const entry = this.slots[slot]!;
    const flow = this.flows.get(entry.flow)!;
    const wasFull = this.operations === this.maxSlots;
    this.slots[slot] = null;
    this.freeSlots.push(slot);
    this.charge(flow, -1, -entry.chargedBytes);
    if (this.waiting === 0) return;
    // Only the lack of slots can have kept another flow below its guarantee.
    if (wasFull) for (const other of this.turns) if (this.isBelowGuarantee(other)) this.admitWaiting(other);
    while (flow.firstWaiting !== null && this.isBelowGuarantee(flow)) this.admitWaiting(flow);
    for (const next of this.turns) {
      if (!this.fitsShared(next.firstWaiting!)) return;
      this.admitWaiting(next);
    }
  }

  /** Must be called periodically. Idle flows are kept until then, so that an operation allocates nothing. */
  dropIdleFlows(): void {
    for (const [id, flow] of this.flows) if (flow.operations === 0 && flow.firstWaiting === null) this.flows.delete(id);
  }

  private isBelowGuarantee({ operations, bytes }: Flow<Entry>): boolean {
    const { guaranteedOperations, guaranteedBytes } = this.limits;
    return operations < guaranteedOperations && bytes < guaranteedBytes && this.operations < this.maxSlots;
  }

  private fitsShared({ chargedBytes }: Entry): boolean {
    const { sharedOperations, sharedBytes } = this.limits;
    return this.operations < sharedOperations && this.bytes + chargedBytes <= sharedBytes;
  }

  private admitWaiting(flow: Flow<Entry>): void {
    const entry = flow.firstWaiting!;
    flow.firstWaiting = entry.next;
    entry.next = null;
    this.waiting--;
    this.turns.delete(flow);
    if (flow.firstWaiting === null) flow.lastWaiting = null;
    else this.turns.add(flow);
    this.admit(flow, entry);
  }

  private admit(flow: Flow<Entry>, entry: Entry): void {
    const slot = this.freeSlots.pop() ?? this.slots.length;
    this.slots[slot] = entry;
    this.charge(flow, 1, entry.chargedBytes);
    this.start(slot, entry);
  }

  private charge(flow: Flow<Entry>, operations: number, bytes: number): void {
    flow.operations += operations;
    flow.bytes += bytes;
    this.operations += operations;
    this.bytes += bytes;
  }
}
