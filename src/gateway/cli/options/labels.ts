/** Labels on the command line. */
import type { VolumeView } from '../../../api/admin.ts';
import type { AdminRequest } from '../../../api/client/client.ts';
import {
  ACCOUNT_LABEL,
  ArchipelagoError,
  labelKeyProblem,
  labelValueProblem,
  refusePaddedLabels,
  refuseProblem,
} from '../../../base/index.ts';
import { warn } from '../../../terminal/output.ts';
import { quoted } from '../../../terminal/text.ts';
import { repeatable } from './repeated-options.ts';

export type Labels = Record<string, string>;

export const labelOption = () => repeatable('--label <key=value>', 'set this label');

/** For a command that sets the labels after the creation, when a refusal would be too late. */
export function parseLaterLabels(options: { label?: string[]; account?: string; ifMissing?: true }) {
  const labels = parseLabels(options);
  // An existing snapshot may have them.
  if (!options.ifMissing) refusePaddedLabels(labels ?? {});
  return labels;
}

/** Returns the labels of a new volume or snapshot, or undefined without --label. */
export function parseLabels({ label, account }: { label?: string[]; account?: string }): Labels | undefined {
  if (label === undefined) return undefined;
  const pairs = label.map(checkedLabel);
  const labels = Object.fromEntries(pairs);
  if (account !== undefined && ACCOUNT_LABEL in labels) pairs.push([ACCOUNT_LABEL, account]);
  const [key] = pairs.find(([each, value]) => labels[each] !== value) ?? [];
  if (key === undefined) return labels;
  throw new ArchipelagoError('invalid-argument', `the label '${key}' is given with different values`, {
    hint: 'a volume has one value for each key',
  });
}

/** Sets the labels that a new volume or snapshot lacks, or one that --if-missing has found. */
export async function ensureLabels<View extends VolumeView & { warnings?: string[] }>(
  api: AdminRequest,
  view: View,
  labels: Labels = {},
): Promise<View> {
  const missing = Object.entries(labels).filter(([key, value]) => view.labels[key] !== value);
  if (missing.length === 0) return view;
  const name = `id:${view.id}`;
  try {
    const result = await api('labelVolume', { name, body: Object.fromEntries(missing) });
    warn(result.warnings);
    const warnings = view.warnings?.concat(result.warnings ?? []) ?? result.warnings;
    return { ...view, labels: result.labels, warnings };
  } catch (cause) {
    const { code, message } = ArchipelagoError.from(cause, 'internal error');
    throw new ArchipelagoError(code, `${view.kind} '${view.name}' exists, but setting its labels failed: ${message}`, {
      cause,
      hint: `archipelago volume label ${name} ${missing.map((pair) => quoted(pair.join('='))).join(' ')}`,
    });
  }
}

export function labelChange(text: string): [string, string | null] {
  if (text.includes('=')) return checkedLabel(text);
  // The key is not validated: no volume can have an invalid key, so removing one is a no-op.
  if (text.length > 1 && text.endsWith('-')) return [text.slice(0, -1), null];
  throw new ArchipelagoError('invalid-argument', `the label '${text}' is neither KEY=VALUE nor KEY-`);
}

export function splitLabel(text: string): [string, string] {
  const at = text.indexOf('=');
  if (at < 1) throw new ArchipelagoError('invalid-argument', `the label '${text}' must have the form KEY=VALUE`);
  return [text.slice(0, at), text.slice(at + 1)];
}

function checkedLabel(text: string): [string, string] {
  const [key, value] = splitLabel(text);
  refuseProblem(`the key of the label '${text}'`, labelKeyProblem(key));
  refuseProblem(`the value of the label '${text}'`, labelValueProblem(value));
  return [key, value];
}
