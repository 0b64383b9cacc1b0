/** Buttons, and menus of them. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useId, useRef } from 'preact/hooks';
import { plainText } from '../format.ts';
import { Icon, type IconName } from './icon.tsx';
import { toastError } from './toast.tsx';

interface ButtonProps {
  kind?: 'primary' | 'danger' | 'quiet' | undefined;
  small?: boolean;
  icon?: IconName;
  /** The accessible name, if the text is missing or ambiguous. It must contain the text. */
  label?: string;
  /** Makes it a link. */
  href?: string;
  disabled?: boolean;
  /** While a returned promise is pending, the button ignores clicks. A rejection becomes a toast. */
  onClick?(): unknown;
  children?: ComponentChildren;
}

export function Button({ kind, small, icon, label, href, disabled, onClick, children }: ButtonProps) {
  const isBusy = useSignal(false);
  const classes = ['button', kind, small && 'small', !children && 'square'].filter(Boolean).join(' ');
  const name = label && plainText(label);
  const content = [icon && <Icon name={icon} />, children];
  if (href !== undefined)
    return (
      <a class={classes} href={href} aria-label={name}>
        {content}
      </a>
    );
  const click = async () => {
    if (isBusy.value || disabled) return;
    isBusy.value = true;
    await run(onClick);
    isBusy.value = false;
  };
  // The attribute `disabled` would drop the keyboard focus.
  return (
    <button
      type="button"
      class={classes}
      aria-label={name}
      title={children ? undefined : name}
      aria-disabled={disabled || isBusy.value || undefined}
      onClick={click}
    >
      {content}
    </button>
  );
}

async function run(action: (() => unknown) | undefined): Promise<void> {
  try {
    await action?.();
  } catch (error) {
    toastError(error);
  }
}

export interface MenuItem {
  text: string;
  danger?: boolean;
  onClick(): unknown;
}

const MENU_GAP_PX = 4;

/** A button that opens a list of actions. Without children it shows three dots. Items that are false are left out. */
export function Menu(props: {
  label: string;
  items: readonly (MenuItem | false)[];
  small?: boolean;
  children?: ComponentChildren;
}) {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const list = useRef<HTMLDivElement>(null);
  const items = props.items.filter((item) => item !== false);
  if (items.length === 0) return null;
  const open = (event: Event) => {
    event.preventDefault();
    if (!list.current!.togglePopover()) return;
    place(list.current!, button.current!);
    list.current!.querySelector('button')!.focus({ preventScroll: true });
  };
  const choose = (item: MenuItem) => {
    list.current!.hidePopover();
    button.current!.focus();
    void run(item.onClick);
  };
  const classes = `button ${props.small ? 'small' : ''} ${props.children ? '' : 'quiet square'}`;
  return (
    <span>
      <button
        type="button"
        class={classes}
        ref={button}
        popovertarget={id}
        aria-label={plainText(props.label)}
        onClick={open}
      >
        {props.children}
        <Icon name={props.children ? 'down' : 'more'} />
      </button>
      {/* biome-ignore lint/a11y/noStaticElementInteractions: the events bubble up from the buttons. */}
      <div class="menu" id={id} ref={list} popover="auto" onKeyDown={moveFocus} onFocusOut={closeOnLeaving}>
        {items.map((item) => (
          <button type="button" class={item.danger ? 'danger' : undefined} onClick={() => choose(item)}>
            {item.text}
          </button>
        ))}
      </div>
    </span>
  );
}

/** Places the list below its button, or above it if there is no space, and within the window. */
function place(list: HTMLElement, button: HTMLElement): void {
  const { top, bottom, right } = button.getBoundingClientRect();
  const fitsBelow = bottom + list.offsetHeight + MENU_GAP_PX < innerHeight;
  const y = fitsBelow ? bottom + MENU_GAP_PX : Math.max(0, top - list.offsetHeight - MENU_GAP_PX);
  list.style.top = `${scrollY + y}px`;
  list.style.left = `${Math.max(MENU_GAP_PX, right - list.offsetWidth)}px`;
}

function moveFocus(event: KeyboardEvent): void {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined) return;
  event.preventDefault();
  const buttons = [...(event.currentTarget as HTMLElement).querySelectorAll('button')];
  buttons.at((buttons.indexOf(event.target as HTMLButtonElement) + step) % buttons.length)!.focus();
}

function closeOnLeaving({ currentTarget, relatedTarget }: FocusEvent): void {
  const list = currentTarget as HTMLElement;
  if (relatedTarget instanceof Node && !list.parentElement!.contains(relatedTarget)) list.hidePopover();
}
