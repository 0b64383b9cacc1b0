/**
 * The sending side of a `Channel`. A message with a long list is sent in parts, because encoding it at once would block
 * the event loop. Later messages wait for it, so the order of all messages is kept.
 */

/** A few milliseconds of encoding, if the items are volume records. */
const ITEMS_PER_PART = 500;

/** Items that precede the list `field` in the parameters of the next request or notice. */
export interface Part {
  readonly kind: 'part';
  readonly field: string;
  readonly items: readonly unknown[];
}

interface Queued {
  readonly message: object;
  /** Null if the message is sent whole. */
  readonly field: string | null;
  sentItems: number;
}

type Lists = { readonly parameters: Readonly<Record<string, readonly unknown[]>> };

export class IpcOutbox {
  private readonly send: (message: object) => void;
  /** Empty unless a part is in flight. Like a socket's buffer, it grows while the peer is stalled. */
  private queue: Queued[] = [];

  constructor(send: (message: object) => void) {
    this.send = send;
  }

  /** `field` names a parameter that may be a long list. The caller must not modify the message afterwards. */
  post(message: object, field: string | null): void {
    if (field === null && this.queue.length === 0) this.send(message);
    else if (this.queue.push({ message, field, sentItems: 0 }) === 1) this.proceed();
  }

  /** Sends messages up to the next part. Called again when the peer has acknowledged that part. */
  proceed(): void {
    for (const [place, queued] of this.queue.entries()) {
      if (this.sendNext(queued)) continue;
      this.queue.splice(0, place);
      return;
    }
    this.clear();
  }

  clear(): void {
    this.queue = [];
  }

  /** Returns true if the message is complete. */
  private sendNext(queued: Queued): boolean {
    const { message, field, sentItems } = queued;
    if (field === null) {
      this.send(message);
      return true;
    }
    const { parameters } = message as Lists;
    const list = parameters[field]!;
    queued.sentItems += ITEMS_PER_PART;
    const items = list.slice(sentItems, queued.sentItems);
    const isLast = queued.sentItems >= list.length;
    this.send(isLast ? { ...message, parameters: { ...parameters, [field]: items } } : { kind: 'part', field, items });
    return isLast;
  }
}

/** Returns the parameters of a message, with the items of the parts that preceded it. */
export function withParts(parameters: unknown, parts: readonly Part[]): unknown {
  const { field } = parts[0]!;
  const lists = parameters as Lists['parameters'];
  return { ...lists, [field]: [...parts.flatMap(({ items }) => items), ...lists[field]!] };
}
