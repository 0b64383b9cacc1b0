/** The parts from which a page is laid out. */

import type { ComponentChildren } from 'preact';
import { useEffect, useId } from 'preact/hooks';
import { plainText } from '../format.ts';

interface PageProps {
  title: string;
  /** Shown beside the title. */
  badges?: ComponentChildren;
  description?: ComponentChildren;
  /** The pages above this one, as pairs of a title and a link. */
  parents?: readonly (readonly [string, string])[];
  actions?: ComponentChildren;
  children: ComponentChildren;
}

/** The root of each page. It has the only `h1`, and stacks its children. */
export function Page({ title, badges, description, parents, actions, children }: PageProps) {
  useEffect(() => {
    document.title = `${plainText(title)} · Archipelago`;
  }, [title]);
  return (
    <div class="page">
      <header class="page-header">
        <div class="page-heading">
          {parents && (
            <nav class="breadcrumb" aria-label="Breadcrumb">
              {parents.map(([text, href]) => (
                <a class="name" href={href}>
                  <bdi>{plainText(text)}</bdi>
                </a>
              ))}
            </nav>
          )}
          <div class="row">
            <h1>
              <bdi>{plainText(title)}</bdi>
            </h1>
            {badges}
          </div>
          {description && <p class="muted">{description}</p>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </header>
      {children}
    </div>
  );
}

interface CardProps {
  title?: string;
  description?: ComponentChildren;
  actions?: ComponentChildren;
  /** The content reaches the edges, as a table or a list should. */
  flush?: boolean;
  children: ComponentChildren;
}

export function Card({ title, description, actions, flush, children }: CardProps) {
  const id = useId();
  return (
    <section class="card" aria-labelledby={title && id}>
      {title && (
        <header class="card-header">
          <div>
            <h2 id={id}>{plainText(title)}</h2>
            {description && <p class="muted">{description}</p>}
          </div>
          {actions && <div class="row">{actions}</div>}
        </header>
      )}
      <div class={flush ? 'card-body flush' : 'card-body stack'}>{children}</div>
    </section>
  );
}

interface ChoiceProps<Value> {
  /** The accessible name of the group. */
  label: string;
  options: readonly (readonly [Value, string])[];
  value: Value;
  onChange(value: Value): void;
}

/** A row of buttons of which one is pressed, for a filter or a view. */
export function Segments<Value>({ label, options, value, onChange }: ChoiceProps<Value>) {
  return (
    // biome-ignore lint/a11y/useSemanticElements: the buttons are not the fields of a form.
    <div class="segments" role="group" aria-label={label}>
      {options.map(([option, text]) => (
        <button type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {text}
        </button>
      ))}
    </div>
  );
}
