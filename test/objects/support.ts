/** Helpers for tests that control time and the order of asynchronous calls. */

import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type ErrorCode, nextTurn } from '../../src/base/index.ts';
import type { ObjectCalls } from '../../src/objects/calls.ts';
import { runsOf } from '../../src/objects/core/pieces.ts';
import type { WrittenObject } from '../../src/objects/data/object-data.ts';

/** A manual clock whose wall time differs from its monotonic time, so that code that uses the wrong one fails. */
export class TestClock extends ManualClock {
  wallOffsetMs = Date.UTC(2026, 0, 31);

  override wallMs(): number {
    return this.nowMs() + this.wallOffsetMs;
  }
}

/**
 * Runs all work that is ready. These tests do no real I/O, so the number of event loop turns does not depend on the
 * machine.
 */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await nextTurn();
}

/** The state of a promise once all ready work has run: 'pending', 'resolved' or the code of its error. */
export async function stateOf(promise: Promise<unknown>): Promise<string> {
  let state = 'pending';
  promise.then(
    () => (state = 'resolved'),
    (error: unknown) => (state = error instanceof ArchipelagoError ? error.code : String(error)),
  );
  await settle();
  return state;
}

/** Records calls by name, and delays or fails those that a test selects. */
export class Interceptor {
  /** Names of the calls, in the order in which they started. */
  readonly started: string[] = [];
  private readonly planned = new Map<string, (() => Promise<void>)[]>();

  /** Delays the next call of this name until the returned function is called. */
  hold(name: string): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.plan(name, () => promise);
    return resolve;
  }

  /** Makes the next call of this name fail. */
  fail(name: string, code: ErrorCode = 'io-error'): void {
    this.plan(name, () => Promise.reject(new ArchipelagoError(code, `injected failure of ${name}`)));
  }

  count(name: string): number {
    return this.started.filter((each) => each === name).length;
  }

  async run<Result>(name: string, call: () => Result | Promise<Result>): Promise<Result> {
    this.started.push(name);
    await this.planned.get(name)?.shift()?.();
    return call();
  }

  private plan(name: string, step: () => Promise<void>): void {
    this.planned.set(name, [...(this.planned.get(name) ?? []), step]);
  }
}

/** Uploads of a few blocks without deduplication send no call to the index. */
export const NO_INDEX = {} as ObjectCalls;
export const TARGET = { account: 'demo', tenant: 'demo', isDeduplicated: false };
export const runsOfUpload = ({ pieces }: WrittenObject) => runsOf(pieces!);
