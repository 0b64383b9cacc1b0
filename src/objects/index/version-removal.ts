/**
 * Deletes one version for good. If it was the newest, its predecessor takes its place in the same step.
 *
 * A step cannot scan, so a scan between two runs of the step finds the predecessor. That is safe because versions are
 * only added at the newest end: once a version exists, those below it can only disappear. The scanned key is therefore
 * still the predecessor if the step finds it, and the step itself reads whether its target is still the newest. Only a
 * restore adds older versions. It counts them in the name's history, and a new count needs a new scan.
 */

import { AccountOverload } from '../account-overload.ts';
import { isReplaceable } from '../backup/copy-marks.ts';
import type { Attempt, Refused, Removed, VersionRemoval } from '../calls.ts';
import { containerOf } from '../codec.ts';
import { evaluateConditions } from '../core/conditions.ts';
import { containerKey, type ObjectKey } from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';
import { hasId, idOf, numberOf } from '../core/versions.ts';
import { historyKey, oldVersionOf, versionKey } from '../version-codec.ts';
import { unexpired } from './expiry.ts';
import type { ObjectService } from './object-service.ts';
import { OldVersions, versionKeys } from './old-versions.ts';
import { bury, type ObjectState, readObject, setCurrent } from './replace-object.ts';
import { firstEntry } from './scans.ts';
import { protectArrival, recordedSource, sourcesOfTrace } from './sharing/arrivals.ts';
import { type FileTrace, traceFile } from './sharing/file-traces.ts';
import type { Step } from './step.ts';

/** Each further scan means that another request has deleted the predecessor meanwhile. */
const MAX_SCANS = 100;

/** The result of a scan: the number of the newest version below `below`, or null if there is none. */
interface Predecessor {
  readonly below: number;
  readonly insertions: number | undefined;
  readonly number: number | null;
  /** Null for a delete marker. */
  readonly trace: FileTrace | null;
}

/** Ends a run of the step without a result, and thus without a receipt. */
class ScanNeeded extends Error {
  readonly below: number;
  readonly insertions: number | undefined;

  constructor(below: number, insertions: number | undefined) {
    super('the step needs the predecessor of a version');
    this.below = below;
    this.insertions = insertions;
  }
}

export async function removeVersion(
  service: ObjectService,
  request: VersionRemoval,
  attempt: Attempt | null,
): Promise<Refused | Removed> {
  const { account, container, name, version } = request;
  const key = { account, container, name };
  let scanned: Predecessor | null = null;
  for (let scans = 0; scans < MAX_SCANS; scans++) {
    const found: Uint8Array[] = scanned?.number ? [versionKey(key, scanned.number)] : [];
    const keys = [historyKey(key), ...versionKeys(key, version), ...found];
    try {
      return await service.onObject(key, attempt, keys, (step, state) =>
        decide(service, step, state, request, scanned),
      );
    } catch (error) {
      if (!(error instanceof ScanNeeded)) throw error;
      const { below, insertions } = error;
      const older = oldVersionOf(await firstEntry(service.options.table, historyKey(key), versionKey(key, below - 1)));
      const trace = older && !older.isMarker ? await traceFile(service.options.table, key, numberOf(older)) : null;
      scanned = { below, insertions, number: older && numberOf(older), trace };
    }
  }
  throw new AccountOverload('other requests kept deleting the versions of this object');
}

function decide(
  service: ObjectService,
  step: Step,
  state: ObjectState,
  { version, conditions, copyOf, bypassesGovernance }: VersionRemoval,
  scanned: Predecessor | null,
): Refused | Removed {
  const { key, container, before } = state;
  const old = new OldVersions(step, key);
  const target = before !== null && hasId(before, version) ? before : old.get(version);
  if (target === null) return { refused: container === null ? 'no-container' : 'no-object' };
  if (evaluateConditions(conditions, target) !== 'met') return { refused: 'unmet' };
  if (copyOf !== undefined && !isReplaceable(copyOf, key, target)) return { refused: 'unmet' };
  const isNewest = target === before || old.history.marker === numberOf(target);
  if (target === before) setCurrent(service.clock, step, state, null);
  else old.take(target);
  bury(service, step, key, target, bypassesGovernance);
  const previous = isNewest && old.history.count > 0 ? predecessorOf(target, old, scanned) : null;
  if (previous?.isMarker) old.setNewestMarker(previous);
  else if (previous !== null) {
    old.take(previous);
    // Otherwise an object that has expired could not be restored: it would expire again at once.
    const restored = unexpired(previous, service.clock.wallMs()) ?? { ...previous, deleteAt: null };
    setCurrent(service.clock, step, readObject(step, key, service.clock), restored);
    const refused = copyOf === undefined ? keepReaders(service, step, key, target, restored, scanned!) : null;
    if (refused !== null) return refused;
  }
  const current = readObject(step, key, service.clock).object;
  return {
    version: idOf(target),
    ...(current !== null && { current: idOf(current) }),
    ...(target.isMarker && { wasMarker: true }),
  };
}

/** A version that returns gets no reader that its file lacked at its deletion, or lacks under a later name. */
function keepReaders(
  { clock }: ObjectService,
  step: Step,
  key: ObjectKey,
  removed: ObjectRecord,
  { size, contentType }: ObjectRecord,
  { below, insertions, trace }: Predecessor,
): Refused | null {
  if (!containerOf(step.get(containerKey(key.account, key.container)))?.hasShares) return null;
  const sources = sourcesOfTrace(step, clock, trace!, key);
  if (sources === null) throw new ScanNeeded(below, insertions);
  if (removed.isMarker) sources.push(recordedSource(step, clock, key, removed));
  return protectArrival(step, clock, { key, object: { size, contentType }, sources, hides: 'object' });
}

function predecessorOf(target: ObjectRecord, old: OldVersions, scanned: Predecessor | null): ObjectRecord | null {
  const { insertions } = old.history;
  if (scanned?.below !== numberOf(target) || scanned.insertions !== insertions)
    throw new ScanNeeded(numberOf(target), insertions);
  if (scanned.number === null) return null;
  const previous = old.get(scanned.number);
  if (previous === null) throw new ScanNeeded(scanned.below, insertions);
  return previous;
}
