/** The part of `objects check` that lists the manifests whose writers may not read their segments. */
import type { IndexCheckView } from '../../../api/admin.ts';
import { plural } from '../../../base/index.ts';
import { table } from '../../../terminal/output.ts';

const ADVICE =
  'A presigned URL or a public copy of such a manifest discloses its segments. Ask an owner of the account to\n' +
  'delete it, or to adopt it by copying it onto itself with ?multipart-manifest=get.';

/** Returns the text to append to the report. */
export function describeSuspects({ suspectManifests = [], suspectManifestCount: count = 0 }: IndexCheckView): string {
  if (count === 0) return '';
  const rows = suspectManifests.map(({ path, version, segments, writer, writerRemoved }) => [
    path,
    version ?? 'current',
    segments,
    writerRemoved ? `${writer} (removed)` : (writer ?? '(anonymous)'),
  ]);
  return [
    `\n\nFound ${plural(count, 'manifest')} whose writer may not read the segments:`,
    table(['MANIFEST', 'VERSION', 'SEGMENTS', 'WRITER'], rows),
    ...(count > rows.length ? [`and ${count - rows.length} more`] : []),
    ADVICE,
  ].join('\n');
}
