/** What a view shows instead of its data, or beside it: notices, and the empty, loading and failed states. */
import { sentence } from '../format.ts';
import { html, type View } from '../html.ts';
import type { Resource } from '../resource.ts';
import { Icon, type IconName } from './icon.tsx';
import type { Tone } from './text.tsx';

/** Returns the cause and the remedy of an error of the API, of a job or of the page. */
export function describeError(error: unknown): string {
  const { message = String(error), hint } = Object(error) as { message?: string; hint?: string | null };
  return hint ? `${sentence(message)} ${sentence(hint)}` : sentence(message);
}

/** Like `describeError`, but sets the commands that a hint quotes as code. */
export function ErrorText({ error }: { error: unknown }) {
  const parts = describeError(error).split(/`(archipelago [^`]+)`/);
  return parts.map((part, index) => (index % 2 === 0 ? part : html`<code>${part}</code>`));
}

export function Notice({ tone = 'info', action, children }: { tone?: Tone; action?: View; children: View }) {
  return html`<div class="notice ${tone}" role=${tone === 'danger' ? 'alert' : undefined}>
    <${Icon} name=${tone} /><div class="grow">${children}</div>${action}
  </div>`;
}

export function ErrorNotice({ error, retry }: { error: unknown; retry?: () => unknown }) {
  const action = retry && html`<button type="button" class="button small" onClick=${retry}>Try again</button>`;
  return html`<${Notice} tone="danger" action=${action}><${ErrorText} error=${error} /><//>`;
}

/** `children` explain the state, and `action` is the next step. */
export function Empty(props: { icon?: IconName; title: string; action?: View; children?: View }) {
  const { icon, title, action, children } = props;
  return html`<div class="empty">
    ${icon && html`<${Icon} name=${icon} />`}
    <p class="empty-title">${title}</p>
    ${children && html`<div class="muted">${children}</div>`}
    ${action && html`<div class="row">${action}</div>`}
  </div>`;
}

export function Loading({ children = 'Loading…' }: { children?: View }) {
  return html`<p class="loading" role="status">${children}</p>`;
}

/** Renders a resource with the function that is its child. After a failed refresh, the last data is marked stale. */
export function Loaded<Data>({ resource, children }: { resource: Resource<Data>; children: (data: Data) => View }) {
  const { data, error, reload } = resource;
  if (data === undefined)
    return error === null ? html`<${Loading} />` : html`<${ErrorNotice} error=${error} retry=${reload} />`;
  return [
    error !== null && html`<${Notice} tone="warning">This may be out of date. <${ErrorText} error=${error} /><//>`,
    children(data),
  ];
}
