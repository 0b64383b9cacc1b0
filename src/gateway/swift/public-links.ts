/** Public links: URLs that serve one object to any client. The token in the path is the only credential. */

import * as core from '../../objects/index.ts';
import { conditionValuesOf } from '../object-http/condition-values.ts';
import type { HttpRequest, HttpResponse } from '../object-http/exchange.ts';
import { downloadResponse } from './downloads.ts';
import { isReading } from './parsing.ts';
import { notAllowed } from './responses.ts';
import { filenameParameters } from './temporary-urls.ts';

/** The path of an account begins with `/v1/AUTH_`. The access log omits what follows this prefix. */
export const LINK_PREFIX = '/v1/public/';

/** The other headers of an object describe its owner's data and users. */
const SHOWN = /^(accept-ranges|content-.*|etag|last-modified|x-object-meta-public-.*|x-static-large-object)$/;

const PROTECTION = {
  // A page gets an origin of its own, and runs no scripts.
  'content-security-policy': 'sandbox',
  'referrer-policy': 'no-referrer',
  // A cache must not serve a revoked link.
  'cache-control': 'no-cache',
  'x-robots-tag': 'noindex',
};

export const linkUrl = ({ origin }: HttpRequest, token: string): string => `${origin}${LINK_PREFIX}${token}`;

/** The query is ignored, so a link never serves a manifest, a hashmap or an older version. */
export async function handleLink(request: HttpRequest, objectCore: core.ObjectCore, token: string) {
  if (!isReading(request.method)) return notAllowed(['GET', 'HEAD']);
  const object = await core.getLinkedObject(objectCore, token, conditionValuesOf(request), request.trace);
  const response: HttpResponse = downloadResponse(object, request.headers);
  const shown = Object.fromEntries(Object.entries(response.headers).filter(([name]) => SHOWN.test(name)));
  const disposition = `inline; ${filenameParameters(object.name.split('/').at(-1)!)}`;
  return { ...response, headers: { 'content-disposition': disposition, ...shown, ...PROTECTION } };
}
