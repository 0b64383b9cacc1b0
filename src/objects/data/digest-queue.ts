/**
 * The requests to one thread of `DigestThreads`, which it completes in order. The MD5 of a block advances in slices,
 * each together with a slice of the next queued block of another body.
 */
import { assert } from '../../base/index.ts';
import { digestOf } from '../core/hashes.ts';
import { MD5_UNIT_BYTES, Md5 } from './md5.ts';

export type DigestRequest =
  | { readonly kind: 'block'; readonly bytes: Uint8Array; readonly isHashed: boolean }
  | { readonly kind: 'md5'; readonly bytes: Uint8Array; readonly body: number }
  | { readonly kind: 'close'; readonly body: number };

/** A block that arrives during a slice is paired from the next one on. */
const SLICE_BYTES = 128 << 10;

/** A block of a body, and the part of it that the body's hash does not include yet. */
class Md5Task {
  readonly hash: Md5;
  private rest: Uint8Array;
  /** Set with the last slice, because the body's next block may advance the hash before this task is first. */
  result: string | null = null;

  constructor(hash: Md5, bytes: Uint8Array) {
    this.hash = hash;
    this.rest = bytes;
  }

  advance(partner: Md5Task | undefined): void {
    const available = Math.min(SLICE_BYTES, this.rest.byteLength, (partner ?? this).rest.byteLength);
    const length = available - (available % MD5_UNIT_BYTES);
    if (partner === undefined) this.hash.update(this.rest.subarray(0, length));
    else this.hash.updateWith(this.rest.subarray(0, length), partner.hash, partner.rest.subarray(0, length));
    this.skip(length);
    partner?.skip(length);
  }

  private skip(length: number): void {
    this.rest = this.rest.subarray(length);
    if (this.rest.byteLength < MD5_UNIT_BYTES) this.result = this.hash.digest(this.rest);
  }
}

export class DigestQueue {
  private readonly respond: (request: DigestRequest, result: unknown) => void;
  /** The upload memory bounds it. */
  private readonly queue: { readonly request: DigestRequest; readonly task: Md5Task | null }[] = [];
  private readonly bodies = new Map<number, { readonly hash: Md5; isComplete: boolean }>();

  constructor(respond: DigestQueue['respond']) {
    this.respond = respond;
  }

  get isEmpty(): boolean {
    return this.queue.length === 0;
  }

  add(request: DigestRequest): void {
    if (request.kind === 'close') this.bodies.delete(request.body);
    this.queue.push({ request, task: request.kind === 'md5' ? this.taskFor(request.body, request.bytes) : null });
  }

  private taskFor(id: number, bytes: Uint8Array): Md5Task {
    const body = this.bodies.get(id) ?? { hash: new Md5(), isComplete: false };
    assert(!body.isComplete, 'only the last block of a body ends within a unit of MD5');
    body.isComplete = bytes.byteLength % MD5_UNIT_BYTES !== 0;
    this.bodies.set(id, body);
    return new Md5Task(body.hash, bytes);
  }

  /** Works on the first request, and responds if that completes it. */
  advance(): void {
    const { request, task } = this.queue[0]!;
    if (task?.result === null) task.advance(this.partnerOf(task));
    if (task?.result === null) return;
    this.queue.shift();
    this.respond(request, request.kind === 'block' ? digestOf(request.bytes, request.isHashed) : task?.result);
  }

  /** The first match is the oldest unfinished block of its body. */
  private partnerOf({ hash }: Md5Task): Md5Task | undefined {
    return this.queue.find(({ task }) => task?.result === null && task.hash !== hash)?.task ?? undefined;
  }
}
