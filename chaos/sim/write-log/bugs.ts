/** Planted bugs of the write-log scenario. Each omits one of the rules in ADR 79. */
import type { ArchipelagoError } from '../../../src/base/index.ts';
import type { SlotStore } from '../../../src/blocker/index.ts';
import { IO_READ, VolumeIo } from '../../../src/volume/index.ts';
import type { SentFrame } from '../../../src/volume/write-log/appender.ts';
import { type Frame, PAGE_BYTES, type Range } from '../../../src/volume/write-log/frames.ts';
import type { LoggedBlock, LogOverlay, Piece } from '../../../src/volume/write-log/overlay.ts';
import type { Slots } from '../../../src/volume/write-log/slots.ts';
import type { VolumeBelow } from '../../../src/volume/write-log/volume-below.ts';
import type { WriteLog } from '../../../src/volume/write-log/write-log.ts';
import type { PlantedBug } from '../scenario.ts';

type Outcome = Promise<ArchipelagoError | null>;

/** The private members that the bugs change. */
interface Inside extends Pick<WriteLog, keyof WriteLog> {
  readonly options: { readonly store: SlotStore };
  readonly below: VolumeBelow;
  readonly overlay: LogOverlay;
  readonly slots: Pick<Slots, 'takeOver' | 'salvage'> & { readonly slots: { last: number; bytes: number }[] };
  readonly appender: {
    readonly first: number;
    readonly inFlight: SentFrame[];
    stored(frame: SentFrame): void;
    failed(frame: SentFrame, error: ArchipelagoError): void;
  };
  readonly homes: { write(block: LoggedBlock, pieces: Piece[], evenWhenFull: boolean): Outcome };
  readonly cancels: {
    cancel(ranges: Range[]): Outcome;
    writeEdgesHome(range: Range): Outcome;
    cancelHomeRecords(range: Range): Outcome;
  };
}

interface Bug extends PlantedBug {
  plant(log: WriteLog): void;
}

function bug(name: string, mistake: string, seed: number, caughtBy: string, plant: (log: Inside) => void): Bug {
  return { name: `write-log-${name}`, mistake, seed, caughtBy, plant: (log) => plant(log as unknown as Inside) };
}

/** Replaces a method. `replace` receives the original. */
function wrap<Target, Key extends keyof Target>(target: Target, key: Key, replace: (run: Target[Key]) => Target[Key]) {
  target[key] = replace((target[key] as (...args: unknown[]) => unknown).bind(target) as Target[Key]);
}

function changeFrames({ slots }: Inside, change: (frame: Frame) => Partial<Frame>): void {
  wrap(slots, 'takeOver', (run) => async (codec) => (await run(codec)).map((each) => ({ ...each, ...change(each) })));
}

function pagesOf({ offset, length }: Range): number {
  return Math.ceil((offset + length) / PAGE_BYTES) - Math.floor(offset / PAGE_BYTES);
}

export const WRITE_LOG_BUGS: readonly Bug[] = [
  bug('no-replay', 'the control: a takeover applies no record', 1, 'no-lost-write', (log) =>
    changeFrames(log, () => ({ records: [] })),
  ),
  bug('home-ends-record', 'a change over a record that is home appends no cancel', 15, 'no-lost-write', ({ overlay }) =>
    wrap(overlay, 'wentHome', (run) => (block, point) => {
      run(block, point);
      for (const page of block.pages.values()) if (page.reservations === 0) page.recorded = page.dirty;
    }),
  ),
  bug('drain-skips-replayed', 'a log without an append of this owner counts as drained', 2, 'unwritten', (log) =>
    wrap(log, 'drain', (run) => () => (log.end === log.appender.first ? Promise.resolve() : run())),
  ),
  bug('failed-home-drops-data', 'a failed write-home counts as done', 1, 'no-lost-write', ({ homes }) =>
    wrap(homes, 'write', (run) => async (...args) => {
      const error = await run(...args);
      return error?.code === 'no-space' ? error : null;
    }),
  ),
  bug('continues-after-failed-append', 'only the writes of a failed append fail', 39, 'corrupt', (log) => {
    wrap(log.appender, 'failed', (run) => (frame, error) => {
      if (error.code !== 'timeout' || !log.appender.inFlight.includes(frame)) return run(frame, error);
      // The slot's length is unknown, so it takes no further frame.
      const slot = log.slots.slots.find(({ last }) => last === frame.sequence);
      if (slot) Object.assign(slot, { isBusy: false, bytes: Infinity });
      const writes = frame.records.filter(({ data }) => data.byteLength > 0);
      Object.assign(frame, { records: frame.records.filter((record) => !writes.includes(record)) });
      for (const write of writes) log.overlay.reservedPages -= pagesOf(write);
      for (const write of writes) log.below.respond(write, error);
      log.appender.stored(frame);
    });
  }),
  bug('home-by-piece', 'each piece of a block goes home on its own', 1, 'one-map-record', ({ homes }) =>
    wrap(homes, 'write', (run) => async (block, pieces, evenWhenFull) => {
      const errors = await Promise.all(pieces.map((piece) => run(block, [piece], evenWhenFull)));
      return errors.find((error) => error !== null) ?? null;
    }),
  ),
  bug('applies-in-completion-order', 'the overlay takes frames as they complete', 1, 'no-lost-write', (log) => {
    const { appender } = log;
    const completed: SentFrame[] = [];
    wrap(appender, 'stored', (run) => (frame) => {
      completed.push(frame);
      // The frames that this one releases swap their records, so that all acknowledged records are still stored.
      const released = appender.inFlight.filter((_, at, all) =>
        all.slice(0, at + 1).every((f) => completed.includes(f)),
      );
      const records = completed.filter((each) => released.includes(each)).map((each) => each.records);
      for (const [at, each] of released.entries()) Object.assign(each, { records: records[at] });
      run(frame);
    });
  }),
  bug('revives-void-frames', 'a replay ignores where the later epochs start', 21, 'stable-reads', (log) =>
    changeFrames(log, () => ({ first: Infinity })),
  ),
  bug('reads-pass-the-lock', 'a read sees a change in place before its cancel is stored', 3, 'stable-reads', (log) =>
    wrap(log, 'isLocked', (run) => (range) => !(range instanceof VolumeIo && range.kind === IO_READ) && run(range)),
  ),
  bug('homes-pass-the-lock', 'a write-home starts between a change and its cancel', 4, 'no-lost-write', (log) =>
    wrap(log, 'isLocked', (run) => (range) => range instanceof VolumeIo && run(range)),
  ),
  bug('failed-change-cancels-all', 'a failed change in place cancels its whole range', 3, 'no-lost-write', (log) => {
    log.cancels.cancelHomeRecords = (range) => log.cancels.cancel([range]);
  }),
  bug('failed-change-cancels-nothing', 'a failed change in place appends no cancel', 54, 'stable-reads', (log) => {
    log.cancels.cancelHomeRecords = async () => null;
  }),
  bug('ignores-lost-frames', 'a takeover takes any gap for the end of the log', 29, 'no-lost-write', (log) => {
    changeFrames(log, () => ({ confirmed: 0 }));
    wrap(log, 'takeOver', (run) => () => run(0));
  }),
  bug('trusts-unfenced-reads', 'a takeover does not check its seal after its reads', 6, 'corrupt', ({ options }) =>
    wrap(options.store, 'sealHeader', (run) => {
      let sealed: Promise<number> | undefined;
      return () => (sealed ??= run());
    }),
  ),
  bug('cancels-split-sector', 'a split sector is cancelled before it is home', 5, 'no-lost-write', (log) => {
    log.cancels.writeEdgesHome = async () => null;
  }),
  bug('keeps-damaged-slots', 'a salvaged slot counts as empty', 3, 'corrupt', ({ slots }) =>
    wrap(slots, 'salvage', (run) => async (codec) => {
      const frames = await run(codec);
      for (const slot of slots.slots) slot.bytes = 0;
      return frames;
    }),
  ),
  bug('logs-when-full', 'a refusal for space does not stop logging', 7, 'full-store', (log) => {
    log.storeFull = () => {};
  }),
];
