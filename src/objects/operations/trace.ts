/** What the operations record about a request, for the access log and the traffic statistics. */
import type { Resource } from '../auth/authorize.ts';
import type { VersionId } from '../core/versions.ts';

export interface TracedResource extends Resource {
  readonly version?: VersionId | undefined;
}

export interface RequestTrace {
  /** The user's account or, for an admitted request without a user, that of the resource. */
  account: string | null;
  /** The resource of an admitted request, unless its container was found to be missing. */
  resource: Resource | null;
  /** Also set for a copy that is then refused. */
  copy: { readonly from: TracedResource; readonly to: Resource } | null;
  /** Receives the completed deletions of a request for several objects. Null without an access log. */
  readonly deleted: { add(resource: TracedResource): void } | null;
}
