import type { DiagnosticsView } from '../diagnostics.ts';

/** Warns of the admin ports that the end of the upgrade restricts. A node that is down or runs 0.7.0 reports none. */
export function unprotectedPortWarnings({ nodes }: DiagnosticsView): string[] {
  return nodes.flatMap(({ name, unprotectedAdminUrl: url }) =>
    url === undefined
      ? []
      : `the admin port ${url} of node ${name} has no TLS, so it serves only readers from feature level 8 on; ` +
        "for other roles, set 'http.cert' and 'http.key', or 'http.insecure', and restart the node",
  );
}
