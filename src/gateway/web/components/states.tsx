/** What a view shows instead of its data, or beside it: notices, and the empty, loading and failed states. */

import type { ComponentChildren } from 'preact';
import { sentence } from '../format.ts';
import type { Resource } from '../resource.ts';
import { Icon, type IconName } from './icon.tsx';
import type { Tone } from './text.tsx';

let reword = (error: unknown) => error;

/** Sets the function through which every error passes before it is shown. */
export function setErrorWording(wording: typeof reword): void {
  reword = wording;
}

/** Returns the cause and the remedy of an error of the API, of a job or of the page. */
export function describeError(error: unknown): string {
  const { message = String(error), hint } = Object(reword(error)) as { message?: string; hint?: string | null };
  return hint ? `${sentence(message)} ${sentence(hint)}` : sentence(message);
}

/** Like `describeError`, but sets the commands that a hint quotes as code. */
export function ErrorText({ error }: { error: unknown }) {
  const parts = describeError(error).split(/`(archipelago [^`]+)`/);
  return parts.map((part, index) => (index % 2 === 0 ? part : <code>{part}</code>));
}

export function Notice({
  tone = 'info',
  action,
  children,
}: {
  tone?: Tone;
  action?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <div class={`notice ${tone}`} role={tone === 'danger' ? 'alert' : undefined}>
      <Icon name={tone} />
      <div class="grow">{children}</div>
      {action}
    </div>
  );
}

export function ErrorNotice({ error, retry }: { error: unknown; retry?: () => unknown }) {
  const action = retry && (
    <button type="button" class="button small" onClick={retry}>
      Try again
    </button>
  );
  return (
    <Notice tone="danger" action={action}>
      <ErrorText error={error} />
    </Notice>
  );
}

/** `children` explain the state, and `action` is the next step. */
export function Empty(props: {
  icon?: IconName;
  title: string;
  action?: ComponentChildren;
  children?: ComponentChildren;
}) {
  const { icon, title, action, children } = props;
  return (
    <div class="empty">
      {icon && <Icon name={icon} />}
      <p class="empty-title">{title}</p>
      {children && <div class="muted">{children}</div>}
      {action && <div class="row">{action}</div>}
    </div>
  );
}

export function Loading({ children = 'Loading…' }: { children?: ComponentChildren }) {
  return (
    <p class="loading" role="status">
      {children}
    </p>
  );
}

/** Renders a resource with the function that is its child. After a failed refresh, the last data is marked stale. */
export function Loaded<Data>({
  resource,
  children,
}: {
  resource: Resource<Data>;
  children: (data: Data) => ComponentChildren;
}) {
  const { data, error, reload } = resource;
  if (data === undefined) return error === null ? <Loading /> : <ErrorNotice error={error} retry={reload} />;
  return (
    <>
      {error !== null && (
        <Notice tone="warning">
          This may be out of date. <ErrorText error={error} />
        </Notice>
      )}
      {children(data)}
    </>
  );
}
