/** What the next owner of the index needs to continue the lifecycle walk. It is stored only while there are rules. */
import type { TableEntry } from '../../mapper/index.ts';
import { LIFECYCLE_PROGRESS } from '../core/keys.ts';
import { recordCodec } from '../record-codec.ts';
import type { LifecycleTime } from './time.ts';

/** The cursors beyond this size are not stored: their buckets start again after a change of owner. */
const MAX_CURSOR_BYTES = 48 << 10;
const CURSOR_OVERHEAD_BYTES = 4;

export interface LifecycleProgress {
  readonly time: LifecycleTime;
  /** The key of the configuration at which the search for buckets continues. */
  readonly search: Uint8Array;
  /** The next key of each unfinished walk, the longest walks first. */
  readonly cursors: readonly Uint8Array[];
}

const SPAN_FIELDS = {
  fromMs: { id: 1, type: 'double' },
  toMs: { id: 2, type: 'double' },
  correctedMs: { id: 3, type: 'double' },
};
const codec = recordCodec<LifecycleTime & Omit<LifecycleProgress, 'time'>>(
  'lifecycle progress',
  {
    reachedMs: { id: 1, type: 'double' },
    setback: { id: 2, type: 'Span' },
    corrections: { id: 3, type: 'Span', rule: 'repeated' },
    search: { id: 4, type: 'bytes' },
    cursors: { id: 5, type: 'bytes', rule: 'repeated' },
  },
  { messages: { Span: { fields: SPAN_FIELDS } } },
);

export function progressOf(entry: TableEntry | null): LifecycleProgress | null {
  if (entry === null) return null;
  const { reachedMs, setback, corrections, search, cursors } = codec.decode(entry.value);
  const time = {
    reachedMs,
    ...(setback && { setback: { fromMs: setback.fromMs, toMs: setback.toMs } }),
    corrections: corrections.map(({ fromMs, toMs, correctedMs }) => ({ fromMs, toMs, correctedMs })),
  };
  return { time, search: Buffer.from(search), cursors: cursors.map((cursor) => Buffer.from(cursor)) };
}

export function progressEntry({ time, search, cursors }: LifecycleProgress): TableEntry {
  let bytes = 0;
  const fitting = cursors.filter(({ byteLength }) => {
    bytes += byteLength + CURSOR_OVERHEAD_BYTES;
    return bytes <= MAX_CURSOR_BYTES;
  });
  return { key: LIFECYCLE_PROGRESS, value: codec.encode({ ...time, search, cursors: fitting }), blocks: [] };
}
