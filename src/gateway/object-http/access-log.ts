/**
 * The access log of the object gateway: one JSON line for each request, appended to a file in batches. Requests never
 * wait for it. If the file is slow or cannot be written, lines are dropped and counted.
 */
import { open } from 'node:fs/promises';
import { abbreviate, type Clock, escapeJsonControls, type Log } from '../../base/index.ts';
import { split } from './exchange.ts';
import { loggedName, MAX_PATH_LENGTH } from './logged-names.ts';
import type { RequestRecord } from './monitor.ts';

const FLUSH_MS = 100;
/** The most characters that wait for the next write. One more batch of this size may be in flight. */
const MAX_PENDING = 4 << 20;
/** A proxy's `X-Forwarded-For` can hold any text. */
const MAX_ADDRESS_LENGTH = 64;

export class AccessLog {
  droppedLines = 0;
  private readonly file: string;
  private readonly clock: Clock;
  private readonly log: Log;
  private lines: string[] = [];
  private pendingLength = 0;
  /** The lines that list deleted objects have a limit of their own, so that they displace no others. */
  private listsLength = 0;
  /** A flush is scheduled or in flight. */
  private isFlushing = false;
  private hasFailed = false;

  constructor(file: string, clock: Clock, log: Log) {
    this.file = file;
    this.clock = clock;
    this.log = log;
  }

  write(record: RequestRecord, durationMs: number): void {
    const isList = Boolean(record.deleted?.count) && this.listsLength < MAX_PENDING;
    if (!isList && this.pendingLength >= MAX_PENDING) {
      this.droppedLines++;
      return;
    }
    const { requestId, user, method, operation, status, aborted, receivedBytes, sentBytes, copy, deleted } = record;
    const line = JSON.stringify({
      time: new Date(this.clock.wallMs()).toISOString(),
      requestId,
      client: abbreviate(record.address, MAX_ADDRESS_LENGTH),
      user,
      key: record.keyName,
      method,
      path: loggablePath(record.url),
      operation,
      status,
      aborted,
      receivedBytes,
      sentBytes,
      durationMs: Math.round(durationMs * 1000) / 1000,
      ...(copy && { copySource: loggedName(copy.from), copyTarget: loggedName(copy.to) }),
      ...(deleted?.count && { deletedCount: deleted.count, deleted: isList ? deleted.names : [] }),
    });
    this.lines.push(escapeJsonControls(line));
    if (isList) this.listsLength += line.length;
    else this.pendingLength += line.length;
    this.schedule();
  }

  private schedule(): void {
    if (this.isFlushing || this.lines.length === 0) return;
    this.isFlushing = true;
    this.clock.setTimer(FLUSH_MS, () => void this.flush());
  }

  /** Opens the file for each batch, so that it can be rotated by renaming, without a signal. */
  private async flush(): Promise<void> {
    const { file, lines } = this;
    this.lines = [];
    this.pendingLength = 0;
    this.listsLength = 0;
    try {
      // A failed write may have left half a line.
      await append(file, Buffer.from(`${this.hasFailed ? '\n' : ''}${lines.join('\n')}\n`));
      this.hasFailed = false;
    } catch (error) {
      this.droppedLines += lines.length;
      if (!this.hasFailed) this.log.warn({ file, error: String(error) }, 'cannot write the access log: dropping lines');
      this.hasFailed = true;
    }
    this.isFlushing = false;
    this.schedule();
  }
}

/** `appendFile` splits its data into several writes, between which another gateway process could append its lines. */
async function append(file: string, bytes: Buffer): Promise<void> {
  const handle = await open(file, 'a', 0o640);
  try {
    for (let at = 0; at < bytes.byteLength; ) at += (await handle.write(bytes, at)).bytesWritten;
  } finally {
    await handle.close();
  }
}

/**
 * Returns the path of a request target, still percent-encoded, without the parts that can hold credentials: the query,
 * the authority of an absolute URL, a link's token, a ticket, and a signature that a client has put into the path
 * by encoding the `?`.
 */
export function loggablePath(url: string): string {
  const path = split(url, '?')[0].replace(/^[^/]+\/\/[^/]*/, '');
  if (/^\/+v1\/+public(\/|%2f)/i.test(path)) return '/v1/public/REDACTED';
  if (/^\/+(~|%7e)ticket/i.test(path)) return '/~ticket~REDACTED';
  return abbreviate(path.replace(/(_sig|signature)(=|%3d).*/is, '$1$2REDACTED'), MAX_PATH_LENGTH);
}
