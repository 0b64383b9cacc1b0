/** One NBD request in flight. */
import { type ArchipelagoError, concatBytes } from '../../base/index.ts';
import * as nbd from '../../nbd/protocol.ts';
import { VolumeIo } from '../../volume/index.ts';
import type { PooledBuffer } from './buffers.ts';
import type { ClientProbe } from './client-probe.ts';

/** The receiver of a request's completion. */
interface RequestOwner {
  readonly clientGone: boolean;
  readonly probe: ClientProbe | null;
  retriesAfter(error: ArchipelagoError): boolean;
  completed(request: NbdRequest, error: ArchipelagoError | null): void;
}

export class NbdRequest extends VolumeIo {
  command = 0;
  /** The command flags as the client sent them. */
  flags = 0;
  /** True from parsing the header until the reply is queued. `order` is the arrival order. */
  inFlight = false;
  order = 0;
  /** The client's cookie as two signed 32-bit halves, which need no allocation. */
  cookieHigh = 0;
  cookieLow = 0;
  /** The referenced buffer that holds the data of a write or a prefetch, or null. */
  input: PooledBuffer | null = null;
  /** The referenced buffer from which a read's reply is sent, or null. */
  reply: PooledBuffer | null = null;
  replyStart = 0;
  /** True from submission until `done`, to detect a device that completes a request twice. */
  submitted = false;
  private readonly owner: RequestOwner;

  constructor(owner: RequestOwner) {
    super();
    this.owner = owner;
  }

  /** Encodes the request as the client sent it. */
  encode(): Uint8Array {
    const view = new DataView(new ArrayBuffer(nbd.REQUEST_BYTES));
    view.setUint32(0, nbd.REQUEST_MAGIC);
    view.setUint16(4, this.flags);
    view.setUint16(6, this.command);
    view.setInt32(8, this.cookieHigh);
    view.setInt32(12, this.cookieLow);
    nbd.setUint64(view, 16, this.offset);
    view.setUint32(24, this.length);
    const header = new Uint8Array(view.buffer);
    return this.command === nbd.CMD_WRITE ? concatBytes([header, this.data]) : header;
  }

  override done(error: ArchipelagoError | null): void {
    this.meter?.ended(this, error);
    this.owner.completed(this, error);
  }

  override isAbandoned(): boolean {
    return this.owner.clientGone;
  }

  override isRetriedAfter(error: ArchipelagoError): boolean {
    return this.owner.retriesAfter(error);
  }

  override checkClient(callback: () => void): void {
    if (this.owner.probe === null) callback();
    else this.owner.probe.confirm(callback);
  }
}
