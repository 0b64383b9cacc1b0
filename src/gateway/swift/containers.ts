/** Requests for a container. */
import { type ContainerRecord, type ObjectCalls, objectsIn } from '../../objects/index.ts';
import { type Answer, notAllowed, nothing, one, refused, text } from '../object-http/exchange.ts';
import { inPages, listAnswer } from './accounts.ts';
import { formatObjects, formOf, listQueryOf, MAX_LISTED } from './listing.ts';
import { keptHeaders, withoutSecrets } from './metadata.ts';
import type { Visit } from './swift.ts';

const METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'];
export const MAX_CONTAINER_BYTES = 256;
/** There is one way to store objects, and it has this name. */
export const POLICY = 'default';

export async function answerContainer(visit: Visit, container: string, objects: ObjectCalls): Promise<Answer> {
  const { request, address, found, isOwner } = visit;
  const { account } = address;
  const { method, headers } = request;
  if (method === 'PUT' || method === 'POST') {
    if (Buffer.byteLength(container) > MAX_CONTAINER_BYTES)
      return text(400, `The name of a container has up to ${MAX_CONTAINER_BYTES} bytes.`);
    if (![undefined, '', POLICY].includes(one(headers, 'x-storage-policy')?.toLowerCase()))
      return text(400, `The only storage policy is '${POLICY}'.`);
    const changed = await objects.changeContainer({
      account,
      container,
      headers: keptHeaders('container', headers),
      mayCreate: method === 'PUT',
    });
    if ('refused' in changed) return refused(changed.refused);
    return nothing(method === 'POST' ? 204 : changed.isNew ? 201 : 202);
  }
  if (method === 'DELETE') {
    const problem = await objects.removeContainer({ account, container });
    return problem === null ? nothing(204) : refused(problem.refused);
  }
  if (!METHODS.includes(method)) return notAllowed(METHODS, 'A container does not know this method.');
  if (found.container === null) return refused('no-container');
  const known = headersOf(found.container, isOwner);
  return method === 'HEAD' ? nothing(204, known) : list(visit, container, known, objects);
}

function headersOf(
  { objects, bytes, headers, createdAtMs, modifiedAtMs }: ContainerRecord,
  isOwner: boolean,
): Answer['headers'] {
  return {
    ...(isOwner ? headers : withoutSecrets(headers)),
    'x-container-object-count': objects,
    'x-container-bytes-used': bytes,
    'x-storage-policy': POLICY,
    'x-timestamp': (createdAtMs / 1000).toFixed(5),
    // Lists have parts of a second, which Swift rounds up here.
    'last-modified': new Date(Math.ceil(modifiedAtMs / 1000) * 1000).toUTCString(),
  };
}

async function list(
  { request, query, address }: Visit,
  container: string,
  headers: Answer['headers'],
  objects: ObjectCalls,
): Promise<Answer> {
  const [form, asked] = [formOf(query, request.headers), listQueryOf(query)];
  if (form === null) return text(406, 'Lists are text/plain, application/json or application/xml.');
  if (asked === null) return text(412, `The limit is a number up to ${MAX_LISTED}.`);
  const folder = query.get('path');
  const whole =
    folder === null
      ? asked
      : { ...asked, prefix: folder.replace(/\/?$/, folder === '' ? '' : '/'), delimiter: '/', isFolder: true };
  const rows = await inPages(whole, (page) =>
    objects.objects({ account: address.account, container, query: page }).then(objectsIn),
  );
  return listAnswer(rows, form, headers, (found) => formatObjects(container, found, form));
}
