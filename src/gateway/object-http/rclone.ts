/** The requests of rclone that would fail, or have another effect than its user has asked for, in S3 and in Swift. */
import * as core from '../../objects/index.ts';
import { firstHeader, type HttpRequest } from './exchange.ts';

type Request = Pick<HttpRequest, 'headers'>;

export const isFromRclone = ({ headers }: Request): boolean =>
  firstHeader(headers, 'user-agent')?.startsWith('rclone/') === true;

/**
 * Returns the target of a deletion. `rclone purge` misspells the name of a folder's marker: as `FOLDER//` over S3, and
 * as `FOLDER` over Swift. If the marker stayed, it would keep the folder's share for the next files of that name.
 */
export async function resolvePurgedMarker(
  request: Request,
  context: core.ObjectContext,
  marker: { readonly name: string; readonly version?: core.VersionId | undefined },
): Promise<core.ObjectContext> {
  const { resource, found, permission } = context;
  const { name, version } = marker;
  if (found.object !== null || !isFromRclone(request)) return context;
  const folder = await core.openOther(context, 'write', { ...resource, name }, permission);
  const { object } = folder.found;
  return object?.size === 0 && (version === undefined || version === core.idOf(object)) ? folder : context;
}
