/** Wraps a component so that it renders only when a property changes (shallow comparison). */
import { Component, type ComponentType, type FunctionComponent, h, type VNode } from 'preact';

export function memo<Props extends object>(inner: FunctionComponent<Props>) {
  // Signals read by `inner` still trigger its render: only this wrapper compares properties.
  return class Memo extends Component<Props> {
    override shouldComponentUpdate(next: Props): boolean {
      return (Object.keys(next) as (keyof Props)[]).some(
        (name) => name !== 'children' && next[name] !== this.props[name],
      );
    }

    render(): VNode {
      return h(inner as ComponentType<object>, this.props);
    }
  };
}
