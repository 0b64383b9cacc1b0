/**
 * Parts that are copies of hidden content. No client can read a part, so the upload only records the readers of their
 * sources, and the step that completes it hides the object.
 */
import type { Clock } from '../../../base/index.ts';
import type { Refused } from '../../calls.ts';
import type { ObjectKey } from '../../core/keys.ts';
import type { UploadSettings } from '../../multipart/records.ts';
import type { CopyOrigin } from '../../sharing/moves.ts';
import { nearestShare } from '../../sharing/paths.ts';
import { commonReaders, describeReaders } from '../../sharing/readers.ts';
import { planHiding, readSources } from '../sharing/arrivals.ts';
import type { FileTrace } from '../sharing/file-traces.ts';
import type { Step } from '../step.ts';

/** Returns the settings of the upload with this part. It refuses at once what the completion could not hide. */
export function recordSource(
  step: Step,
  clock: Clock,
  { account, container, name }: ObjectKey,
  settings: UploadSettings,
  origin: CopyOrigin,
  trace: FileTrace | null,
): UploadSettings | Refused {
  const key = { account, container, name };
  const sources = readSources(step, clock, origin, key, trace);
  if ('refused' in sources) return sources;
  if (sources.length === 0 || settings.metadata.attributes?.isPublic) return settings;
  const object = { ...settings.metadata, size: 1 };
  const planned = planHiding(step, clock, { key, object, sources, hides: origin.mayHide ? 'object' : 'nothing' });
  if (planned !== null && 'refused' in planned) return planned;
  const records = sources.map(({ access, recorded }) => {
    const sharedPath = nearestShare(access.name, access.find)?.name;
    return recorded ?? { name: access.name, sharedPath, readers: describeReaders(access) };
  });
  if (settings.hiddenSource !== undefined) records.unshift(settings.hiddenSource);
  // The groups of another account have other members.
  const readers = origin.account === account ? records.map((each) => each.readers ?? '').reduce(commonReaders) : '';
  return { ...settings, hiddenSource: { ...records[0]!, readers } };
}
