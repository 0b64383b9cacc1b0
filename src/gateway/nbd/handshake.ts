/**
 * The server side of the NBD handshake: fixed newstyle, from the greeting to the choice of an export. Not a hot path.
 */

import { isUtf8 } from 'node:buffer';
import { ArchipelagoError, concatBytes, type Log, type Turns } from '../../base/index.ts';
import * as nbd from '../../nbd/protocol.ts';
import type { Device, DeviceDescription } from '../../volume/index.ts';
import type { ClientExports } from './client-exports.ts';
import { clientMessage } from './client-message.ts';
import type { Intake } from './intake.ts';
import { LogLimit } from './log-limit.ts';
import {
  type ContextRequest,
  type ContextSelection,
  listContexts,
  MAX_BITMAPS,
  type MetaContext,
  NO_CONTEXTS,
  selectContexts,
  snapshotsIn,
} from './meta-contexts.ts';
import {
  encodeGreeting,
  encodeList,
  encodeReply,
  HANDSHAKE_FLAGS,
  MAX_OPTION_BYTES,
  parseContextRequest,
  parseInfoRequest,
} from './options.ts';
import { OPT_SYNC_DONE, OPT_SYNC_REGISTER, REP_SYNC_REQUEST, type SyncAgentEvents } from './sync-options.ts';

/** A longer option closes the connection. */
const MAX_SKIPPED_OPTION_BYTES = 1024 * 1024;
const PREFERRED_BLOCK_BYTES = 4096;
const EXPORT_NAME_PADDING_BYTES = 124;

/** The negotiated export and features. */
export interface HandshakeResult extends ContextSelection {
  readonly device: Device;
  readonly exportName: string;
  readonly structuredReplies: boolean;
}

export interface HandshakeOptions {
  readonly exports: ClientExports;
  readonly intake: Intake;
  readonly log: Log;
  /**
   * The scheduler for the options of all clients of a server. A client can send options endlessly, and listing
   * thousands of volumes takes milliseconds.
   */
  readonly turns: Turns;
  readonly send: (bytes: Uint8Array) => void;
  /** Called after each option, to continue with the next option or, once there is a result, with requests. */
  readonly proceed: () => void;
}

export class Handshake {
  /** Set when the transmission phase starts. */
  result: HandshakeResult | null = null;
  /** True if the connection must close. */
  ended = false;
  /** The export that is being attached, or has been attached. */
  attaching: string | null = null;
  /** True while an option is being handled. No other option is parsed meanwhile. */
  busy = false;
  /** True while the client is not reading its replies. No other option is parsed meanwhile. */
  backpressured = false;
  /** Set if the client is the sync agent of a host device. Its handshake never ends. */
  syncAgent: SyncAgentEvents | null = null;
  private readonly exports: ClientExports;
  private readonly intake: Intake;
  private readonly log: Log;
  private readonly turns: Turns;
  private readonly send: (bytes: Uint8Array) => void;
  private readonly proceed: () => void;
  private readonly logLimit = new LogLimit(null);
  private greeted = false;
  private padded = true;
  private structuredReplies = false;
  /** The metadata contexts, and the export for which they were selected. */
  private contexts: { exportName: string; selection: ContextSelection } | null = null;

  constructor(options: HandshakeOptions) {
    this.exports = options.exports;
    this.intake = options.intake;
    this.log = options.log;
    this.turns = options.turns;
    this.send = options.send;
    this.proceed = options.proceed;
  }

  /** Sends the greeting, unless the client has already responded to it with `clientFlags`, before it started TLS. */
  start(clientFlags: number | null): void {
    if (clientFlags === null) this.send(encodeGreeting());
    else this.takeClientFlags(clientFlags);
  }

  /** Handles the received options. */
  advance(): void {
    while (!this.ended && !this.busy && !this.backpressured && this.result === null && this.takeNext());
  }

  private takeNext(): boolean {
    const intake = this.intake;
    if (intake.midPayload) return intake.skipAvailable();
    const view = intake.buffer.view;
    if (!this.greeted) {
      if (intake.available < 4) return false;
      const flags = view.getUint32(intake.start);
      intake.start += 4;
      return this.takeClientFlags(flags);
    }
    if (intake.available < nbd.OPTION_HEADER_BYTES) return false;
    const at = intake.start;
    if (view.getUint32(at) !== nbd.OPTION_MAGIC_HIGH || view.getUint32(at + 4) !== nbd.OPTION_MAGIC_LOW) {
      return this.abort('invalid NBD option magic', {});
    }
    const option = view.getUint32(at + 8);
    const length = view.getUint32(at + 12);
    if (length > MAX_OPTION_BYTES) return this.refuseOversize(option, length);
    if (intake.available < nbd.OPTION_HEADER_BYTES + length) return false;
    const start = at + nbd.OPTION_HEADER_BYTES;
    // Copy the data, because the intake's buffer is reused while the device is being attached.
    const data = intake.buffer.bytes.subarray(start, start + length).slice() as Uint8Array;
    intake.start = start + length;
    this.busy = true;
    void this.handleOption(option, Buffer.from(data))
      .catch((error: Error) => this.abort(error.message, {}))
      .then(() => {
        this.busy = false;
        this.proceed();
      });
    return true;
  }

  private takeClientFlags(flags: number): boolean {
    this.greeted = true;
    if ((flags & ~HANDSHAKE_FLAGS) !== 0) {
      return this.abort('the client sent no NBD handshake, or unknown flags', { flags });
    }
    this.padded = (flags & nbd.FLAG_NO_ZEROES) === 0;
    return true;
  }

  private refuseOversize(option: number, length: number): boolean {
    if (length > MAX_SKIPPED_OPTION_BYTES) return this.abort('an NBD option is far too long', { option, length });
    this.log.warn({ option, length }, 'refused an NBD option that is too long');
    this.reply(option, nbd.REP_ERR_TOO_BIG, `options are limited to ${MAX_OPTION_BYTES} bytes`);
    this.intake.start += nbd.OPTION_HEADER_BYTES;
    this.intake.skip(length);
    return true;
  }

  private async handleOption(option: number, data: Buffer): Promise<void> {
    await this.turns.next();
    switch (option) {
      case nbd.OPT_EXPORT_NAME:
        if (isUtf8(data)) await this.chooseByName(data.toString());
        else this.abort('the export name is not valid UTF-8', {});
        return;
      case nbd.OPT_ABORT:
        this.reply(option, nbd.REP_ACK, '');
        this.ended = true;
        return;
      case nbd.OPT_LIST:
        await this.list(data);
        return;
      case nbd.OPT_STARTTLS:
        if (this.exports.client === null) this.reply(option, nbd.REP_ERR_UNSUP, 'TLS is not configured on this socket');
        else this.reply(option, nbd.REP_ERR_INVALID, 'TLS is already in use');
        return;
      case nbd.OPT_INFO:
      case nbd.OPT_GO:
        await this.go(option, data);
        return;
      case nbd.OPT_STRUCTURED_REPLY:
        if (data.length > 0) {
          this.reply(option, nbd.REP_ERR_INVALID, 'the option takes no data');
          return;
        }
        this.structuredReplies = true;
        this.reply(option, nbd.REP_ACK, '');
        return;
      case nbd.OPT_LIST_META_CONTEXT:
      case nbd.OPT_SET_META_CONTEXT:
        await this.chooseContexts(option, data);
        return;
      case OPT_SYNC_REGISTER:
        this.registerSyncAgent(data.toString());
        return;
      case OPT_SYNC_DONE:
        if (this.syncAgent === null) this.reply(option, nbd.REP_ERR_INVALID, 'the client is not a sync agent');
        else this.syncAgent.done(data.length === 0);
        return;
      default:
        this.reply(option, nbd.REP_ERR_UNSUP, 'the option is not supported');
    }
  }

  private registerSyncAgent(token: string): void {
    const { syncAgents } = this.exports;
    if (syncAgents === null || this.syncAgent !== null) {
      this.reply(OPT_SYNC_REGISTER, nbd.REP_ERR_UNSUP, 'this connection cannot register a sync agent');
      return;
    }
    this.reply(OPT_SYNC_REGISTER, nbd.REP_ACK, '');
    this.syncAgent = syncAgents.register(token, () => this.reply(OPT_SYNC_REGISTER, REP_SYNC_REQUEST, ''));
  }

  /** Handles NBD_OPT_EXPORT_NAME, the legacy option, which has no error reply. */
  private async chooseByName(name: string): Promise<void> {
    let device: Device;
    try {
      device = await this.attach(name);
    } catch (error) {
      this.abort(ArchipelagoError.from(error, 'attaching').message, { exportName: name });
      return;
    }
    const reply = new DataView(new ArrayBuffer(10 + (this.padded ? EXPORT_NAME_PADDING_BYTES : 0)));
    nbd.setUint64(reply, 0, device.sizeBytes);
    reply.setUint16(8, this.transmissionFlags(name, device));
    this.send(new Uint8Array(reply.buffer));
    this.begin(device, name);
  }

  private async attach(name: string): Promise<Device> {
    checkExportName(name, this.exports);
    if (this.syncAgent !== null) throw new ArchipelagoError('invalid-argument', 'a sync agent cannot attach');
    this.attaching = name;
    try {
      return await this.exports.attach(name);
    } catch (error) {
      this.attaching = null;
      throw error;
    }
  }

  private async go(option: number, data: Buffer): Promise<void> {
    const request = parseInfoRequest(data);
    if (request === null) {
      this.reply(option, nbd.REP_ERR_INVALID, 'malformed option, or a name that is not valid UTF-8');
      return;
    }
    let device: Device | null = null;
    let description: DeviceDescription;
    try {
      // NBD_OPT_INFO only describes the export: it neither acquires ownership nor waits for an owner.
      if (option === nbd.OPT_GO) device = await this.attach(request.name);
      else checkExportName(request.name, this.exports);
      description = device ?? (await this.exports.describe(request.name));
    } catch (error) {
      this.refuse(option, request.name, ArchipelagoError.from(error, 'attaching'));
      return;
    }
    const info = new DataView(new ArrayBuffer(12));
    info.setUint16(0, nbd.INFO_EXPORT);
    nbd.setUint64(info, 2, description.sizeBytes);
    info.setUint16(10, this.transmissionFlags(request.name, description));
    this.reply(option, nbd.REP_INFO, new Uint8Array(info.buffer));
    if (request.infos.includes(nbd.INFO_NAME)) {
      this.reply(option, nbd.REP_INFO, concatBytes([new Uint8Array([0, nbd.INFO_NAME]), Buffer.from(request.name)]));
    }
    const sizes = new DataView(new ArrayBuffer(14));
    sizes.setUint16(0, nbd.INFO_BLOCK_SIZE);
    sizes.setUint32(2, description.minBlockBytes);
    sizes.setUint32(6, PREFERRED_BLOCK_BYTES);
    sizes.setUint32(10, nbd.MAX_PAYLOAD_BYTES);
    this.reply(option, nbd.REP_INFO, new Uint8Array(sizes.buffer));
    this.reply(option, nbd.REP_ACK, '');
    if (device !== null) this.begin(device, request.name);
  }

  private begin(device: Device, exportName: string): void {
    const { structuredReplies, contexts } = this;
    const selection = contexts?.exportName === exportName ? contexts.selection : NO_CONTEXTS;
    this.result = { device, exportName, structuredReplies, ...selection };
  }

  private transmissionFlags(exportName: string, device: DeviceDescription): number {
    let flags = nbd.TRANSMIT_HAS_FLAGS | nbd.TRANSMIT_SEND_FLUSH | nbd.TRANSMIT_SEND_FUA;
    if (this.exports.allowsManyConnections(exportName, device)) flags |= nbd.TRANSMIT_CAN_MULTI_CONN;
    if (device.readOnly) flags |= nbd.TRANSMIT_READ_ONLY;
    else flags |= nbd.TRANSMIT_SEND_TRIM | nbd.TRANSMIT_SEND_WRITE_ZEROES | nbd.TRANSMIT_SEND_FAST_ZERO;
    if (this.structuredReplies) flags |= nbd.TRANSMIT_SEND_DF;
    return flags | nbd.TRANSMIT_SEND_CACHE;
  }

  private async list(data: Buffer): Promise<void> {
    if (data.length > 0) {
      this.reply(nbd.OPT_LIST, nbd.REP_ERR_INVALID, 'the option takes no data');
      return;
    }
    const entries = (await this.exports.names()).map((name): [number, string] => [Buffer.byteLength(name), name]);
    this.send(encodeList(nbd.OPT_LIST, nbd.REP_SERVER, entries));
  }

  private async chooseContexts(option: number, data: Buffer): Promise<void> {
    const setting = option === nbd.OPT_SET_META_CONTEXT;
    if (setting) this.contexts = null;
    const request = parseContextRequest(data);
    if (request === null || !this.structuredReplies) {
      this.reply(
        option,
        nbd.REP_ERR_INVALID,
        request === null ? 'malformed option' : 'negotiate structured replies first',
      );
      return;
    }
    if (request.name === '' && !this.exports.hasDefault) {
      this.reply(option, nbd.REP_ERR_UNKNOWN, 'unknown export: name the volume');
      return;
    }
    if (setting && snapshotsIn(request.queries).length > MAX_BITMAPS) {
      this.reply(option, nbd.REP_ERR_TOO_BIG, `a connection can select at most ${MAX_BITMAPS} dirty bitmaps`);
      return;
    }
    try {
      const contexts = await (setting ? this.select(request) : listContexts(this.exports, request));
      const entries = contexts.map(({ id, name }): [number, string] => [id, name]);
      this.send(encodeList(option, nbd.REP_META_CONTEXT, entries));
    } catch (error) {
      this.refuse(option, request.name, ArchipelagoError.from(error, 'selecting metadata contexts'));
    }
  }

  private async select(request: ContextRequest): Promise<MetaContext[]> {
    const { contexts, selection } = await selectContexts(this.exports, request);
    this.contexts = { exportName: request.name, selection };
    return contexts;
  }

  private refuse(option: number, exportName: string, failure: ArchipelagoError): void {
    if (this.logLimit.admit())
      this.log.info({ exportName, code: failure.code }, `refused an NBD client: ${failure.message}`);
    this.reply(option, replyTypeOf(failure), clientMessage(failure));
  }

  private reply(option: number, type: number, payload: Uint8Array | string): void {
    this.send(encodeReply(option, type, payload));
  }

  private abort(reason: string, context: object): false {
    this.ended = true;
    this.log.warn(context, `closing the connection: ${reason}`);
    return false;
  }
}

function replyTypeOf(error: ArchipelagoError): number {
  switch (error.code) {
    case 'not-found':
      return nbd.REP_ERR_UNKNOWN;
    case 'invalid-argument':
      return nbd.REP_ERR_INVALID;
    case 'unavailable':
    case 'timeout':
      // Clients treat this as 'try again later'.
      return nbd.REP_ERR_SHUTDOWN;
    default:
      return nbd.REP_ERR_POLICY;
  }
}

function checkExportName(name: string, { hasDefault }: ClientExports): void {
  if (name === '' && !hasDefault)
    throw new ArchipelagoError('not-found', 'unknown export: name the volume', {
      hint: 'use the URI that `volume uri` prints',
    });
  if (Buffer.byteLength(name) > nbd.MAX_STRING_BYTES)
    throw new ArchipelagoError('invalid-argument', 'the export name is too long');
}
