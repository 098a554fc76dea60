import type { VNode } from 'preact';
import { html } from '../../../view/html.ts';
import { asSentence } from '../explanation.ts';
import type { Field, Texts } from './form.ts';

export interface InputsProps {
  readonly fields: readonly Field[];
  readonly texts: Texts;
  /** By path; each stands in the place of its field's hint. */
  readonly problems: Texts;
  readonly set: (path: string, text: string) => void;
}

export function Inputs({ fields, texts, problems, set }: InputsProps): VNode {
  const inputOf = ({ path, label, hint, kind }: Field) => {
    const id = `field-${path.replace('.', '-')}`;
    const [text = '', problem] = [texts[path], problems[path]];
    const onInput = ({ currentTarget }: Event) => {
      const { value, checked } = currentTarget as HTMLInputElement;
      set(path, kind === 'tick' ? (checked ? 'yes' : '') : value);
    };
    const common = {
      id,
      onInput,
      'aria-invalid': problem !== undefined,
      'aria-describedby': `${id}-note`,
    };
    const typed = {
      ...common,
      value: text,
      spellcheck: false,
      autocomplete: 'off',
      autocapitalize: 'off',
    };
    return html`<div key=${path} class=${`labelled ${kind ?? ''}`}>
      ${kind === 'tick' && html`<input type="checkbox" checked=${text !== ''} ...${common} />`}
      <label for=${id}>${label}</label>
      ${kind === 'lines' && html`<textarea class="field" rows="3" ...${typed}></textarea>`}
      ${kind === undefined && html`<input class="field" ...${typed} />`}
      <small id=${`${id}-note`} class=${problem ? 'failed' : ''} aria-live="polite">${problem ? asSentence(problem) : hint}</small>
    </div>`;
  };
  return html`<div class="task-fields">${fields.map(inputOf)}</div>`;
}
