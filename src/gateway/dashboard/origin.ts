/** The Host and Origin checks of browser sessions. Requests with a bearer token are not subject to them. */
import type { IncomingHttpHeaders } from 'node:http';
import { ArchipelagoError } from '../../base/index.ts';

/**
 * Throws unless the request comes from the dashboard's own page, or from a program that is not a browser. Another port
 * of the same host, such as the object gateway's, is another origin.
 */
export function requireSameOrigin(headers: IncomingHttpHeaders): void {
  if (isSameOrigin(headers)) return;
  throw new ArchipelagoError('forbidden', 'a page of another origin cannot use a dashboard session', {
    hint: 'if a proxy serves the dashboard, it must pass on the Host header with its port, or set X-Forwarded-Host',
  });
}

function isSameOrigin(headers: IncomingHttpHeaders): boolean {
  const { origin, host, 'sec-fetch-site': site, 'x-forwarded-host': forwardedHost } = headers;
  if (origin === 'null') return false;
  // Pages cannot set this header, and it stays correct behind a proxy that rewrites Host. Browsers send it only over
  // HTTPS and to loopback addresses.
  if (site !== undefined) return site === 'same-origin';
  if (origin === undefined) return true;
  const page = URL.parse(origin);
  if (page === null || !/^https?:$/.test(page.protocol)) return false;
  // Parsing removes the default port of the scheme.
  return [host, forwardedHost].some(
    (target) => typeof target === 'string' && URL.parse(`${page.protocol}//${target}`)?.host === page.host,
  );
}

/**
 * Throws unless the browser has addressed this host by a name that no DNS server controls, which defeats DNS rebinding.
 * The port is free, because an SSH tunnel may change it.
 */
export function requireLoopbackHost({ host = '' }: IncomingHttpHeaders): void {
  if (/^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/i.test(host)) return;
  throw new ArchipelagoError('forbidden', 'this dashboard responds only to the host names 127.0.0.1 and localhost', {
    hint: 'from another host, use an SSH tunnel',
  });
}
