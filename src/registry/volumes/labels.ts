/** The label set of a volume: its changes and its limit. These are replicated rules, and so are their messages. */
import { labelPolicy, wasEnabled } from '../../base/index.ts';
import { checkLabels, MAX_LABELS } from '../names.ts';

type Labels = Readonly<Record<string, string>>;
/** Null removes a label. */
type LabelChanges = Readonly<Record<string, string | null>>;

export function changedLabels(labels: Labels, changes: LabelChanges): Record<string, string> {
  const entries = Object.entries({ ...labels, ...changes });
  return Object.fromEntries(entries.filter((entry): entry is [string, string] => entry[1] !== null));
}

export function checkVolumeLabels(level: number, labels: Labels): void {
  checkLabels(labels, countLabels(level, labels));
}

/** Returns true if a volume is within the limit after the changes. */
export function labelsFit(level: number, labels: Labels, changes: LabelChanges = {}): boolean {
  return countLabels(level, changedLabels(labels, changes)) <= MAX_LABELS;
}

/** A safety mark has its own place beyond the limit, so that no other label can keep it out. */
function countLabels(level: number, labels: Labels): number {
  const keys = Object.keys(labels);
  if (!wasEnabled(level, 'extraLabels')) return keys.length;
  let count = 0;
  for (const [{ extra }, { length }] of Map.groupBy(keys, labelPolicy)) count += Math.max(0, length - extra);
  return count;
}
