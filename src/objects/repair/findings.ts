/** The findings of a check, and the changes that correct them. */
import { type ByteString, encodeCell, type LostPage, type TableEntry, toByteString } from '../../mapper/index.ts';
import { END_OF_KEYS, endOf, KINDS, type Kind, pathOf } from './records.ts';

const MAX_PROBLEMS = 100;
/** The limit for each list in a report. Even with the longest names, a report fits into one message between nodes. */
const MAX_LISTED = 500;

/**
 * Records of one kind, by `ACCOUNT/CONTAINER/NAME`. `to` is exclusive unless it equals `from`. Null stands for the
 * first or last record of the kind.
 */
export interface LostRange {
  readonly kind: string;
  readonly from: string | null;
  readonly to: string | null;
}

/** A manifest that reaches objects which its writer may not read. */
interface SuspectManifest {
  /** `ACCOUNT/CONTAINER/NAME`. */
  readonly path: string;
  /** Null for the current object. */
  readonly version: string | null;
  /** `CONTAINER/PREFIX`, or for a static manifest one such `CONTAINER/OBJECT`. It is percent-encoded. */
  readonly segments: string;
  /** `ACCOUNT:USER`, or null for an anonymous client. */
  readonly writer: string | null;
  readonly writerRemoved: boolean;
}

/** The result of a check or a repair. It is sent as JSON. */
export interface IndexReport {
  /** No damage was found. */
  readonly ok: boolean;
  readonly repaired: boolean;
  /** Intact pages and surviving objects. */
  readonly pages: number;
  readonly objects: number;
  /** The first problems, and the number of all. */
  readonly problems: string[];
  readonly problemCount: number;
  readonly lost: LostRange[];
  /** The number of records in the lost ranges, including those that the journal replaces. */
  readonly lostRecords: number;
  /** The log is damaged, so changes since the last checkpoint may be lost, for any key. */
  readonly journalLost: boolean;
  /** The first accounts and containers whose metadata and access rules are lost, and the number of all. */
  readonly ownerOnly: string[];
  readonly ownerOnlyCount: number;
  /** The reason why a recovery marked the index as doubtful, or null. */
  readonly doubt: string | null;
  /** The first ones, and the number of all. Only a check that has found some has these. */
  readonly suspectManifests?: SuspectManifest[];
  readonly suspectManifestCount?: number;
}

export class Findings {
  /** Empty unless `collectsChanges` is set. */
  readonly changes: (readonly [key: ByteString, cell: ByteString | null])[] = [];
  problemCount = 0;
  pages = 0;
  objects = 0;
  journalLost = false;
  private readonly collectsChanges: boolean;
  private readonly problems: string[] = [];
  private readonly ranges: { from: ByteString; to: ByteString | null }[] = [];
  private readonly records: LostRange[] = [];
  private lostRecords = 0;
  private readonly ownerOnly: string[] = [];
  private ownerOnlyCount = 0;
  private readonly suspects: SuspectManifest[] = [];
  private suspectCount = 0;

  /** Only a repair collects the changes, so that the memory of a check does not grow with the damage. */
  constructor(collectsChanges: boolean) {
    this.collectsChanges = collectsChanges;
  }

  note(problem: string): void {
    if (this.problemCount++ < MAX_PROBLEMS) this.problems.push(problem);
  }

  put(entry: TableEntry, problem: string): void {
    this.note(problem);
    if (this.collectsChanges) this.changes.push([toByteString(entry.key), encodeCell(entry)]);
  }

  remove(key: ByteString, problem: string): void {
    this.note(problem);
    if (this.collectsChanges) this.changes.push([key, null]);
  }

  /** Must be called in key order. Beyond the limit, the last range grows to cover all further pages. */
  losePage({ reason, from, to, records }: LostPage): void {
    this.note(reason);
    this.lostRecords += records;
    const last = this.ranges.at(-1);
    if (last !== undefined && (last.to === from || this.ranges.length === MAX_LISTED)) last.to = to;
    else this.ranges.push({ from, to });
  }

  /** Must be called in key order. Beyond the limit, one range covers all further records of a kind. */
  loseRecord(key: ByteString): void {
    const [kind, path] = [KINDS[key[0] as Kind].title, pathOf(key)];
    this.remove(key, `${kind}: the record of ${path} cannot be decoded`);
    this.lostRecords++;
    if (this.records.length < MAX_LISTED) this.records.push({ kind, from: path, to: path });
    else if (this.records.at(-1)?.to !== null || this.records.at(-1)?.kind !== kind)
      this.records.push({ kind, from: path, to: null });
  }

  /** For an object that stays, although parts of its content can no longer be found. */
  loseContent(key: ByteString): void {
    const [kind, path] = [`content of ${KINDS[key[0] as Kind].title}`, pathOf(key)];
    this.note(`${path} has lost a part of its content: upload it again, or delete it`);
    if (this.records.length < MAX_LISTED) this.records.push({ kind, from: path, to: path });
  }

  loseAccessRules(key: ByteString): void {
    if (this.ownerOnlyCount++ < MAX_LISTED) this.ownerOnly.push(pathOf(key));
  }

  suspectManifest(manifest: SuspectManifest): void {
    if (this.suspectCount++ < MAX_LISTED) this.suspects.push(manifest);
  }

  report(doubt: string | null): IndexReport {
    const { pages, objects, problems, problemCount, lostRecords, journalLost, ownerOnly, ownerOnlyCount } = this;
    const lost = [...this.ranges.flatMap(({ from, to }) => splitByKind(from, to ?? END_OF_KEYS)), ...this.records];
    return {
      ok: problemCount === 0,
      repaired: false,
      pages,
      objects,
      problems,
      problemCount,
      lost,
      lostRecords,
      journalLost,
      ownerOnly,
      ownerOnlyCount,
      doubt,
      ...(this.suspectCount > 0 && { suspectManifests: this.suspects, suspectManifestCount: this.suspectCount }),
    };
  }
}

/** Before the first object request, a cluster has no object index. */
export const NO_INDEX_REPORT = new Findings(false).report(null);

function splitByKind(from: ByteString, to: ByteString): LostRange[] {
  return Object.entries(KINDS)
    .filter(([kind]) => from < endOf(kind) && to > kind)
    .map(([kind, { title }]) => ({
      kind: title,
      from: from > kind ? pathOf(from) : null,
      to: to < endOf(kind) ? pathOf(to) : null,
    }));
}
