//! What compose and Kubernetes have in common: a broker is read in its running container (`broker`), and the new image
//! is tested in a separate one (`image`). We never infer a setting from environment variables or from an image's name.

mod broker;
mod image;
mod pitfalls;

pub(crate) use self::broker::begin_script;
pub use self::broker::{ContainerBroker, ContainerDefinition, ContainerFiles};
pub use self::image::TriedImage;
pub use self::pitfalls::list_called_programs;

const FUNCTIONS: &str = concat!(
    include_str!("../machine/process.sh"),
    include_str!("../hosts/broker.sh"),
    include_str!("../hosts/refusal_log.sh"),
    include_str!("container.sh")
);
