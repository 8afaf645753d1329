//! A build without the feature `kerberos`. These types have no values, so settings for Kerberos are refused when they
//! are read, and the code that uses them needs no conditions.

use std::time::SystemTime;

use kafka_common::KafkaPrincipal;

use super::{KerberosError, KerberosService, KeytabLogin};
use crate::error::ChannelError;

const ABSENT: &str = "Kerberos is not compiled in: build the crate `broker-service` with its feature \"kerberos\"";

#[derive(Debug)]
pub(crate) enum TicketAcceptor {}

impl TicketAcceptor {
    pub(crate) fn new(_: &KerberosService) -> Result<Self, KerberosError> {
        Err(KerberosError::new(ABSENT))
    }

    pub(crate) fn own_user(&self) -> Result<KafkaPrincipal, KerberosError> {
        match *self {}
    }

    pub(crate) fn try_own_ticket(&self) -> Result<(), ChannelError> {
        match *self {}
    }

    pub(crate) fn accept(&self, _: &[u8], _: SystemTime) -> Result<(Vec<Vec<u8>>, &Self), KerberosError> {
        match *self {}
    }

    pub(crate) fn ticket_end(&self) -> Option<SystemTime> {
        match *self {}
    }

    pub(crate) fn finish(&self, _: &[u8]) -> Result<KafkaPrincipal, KerberosError> {
        match *self {}
    }
}

#[derive(Debug)]
pub(crate) enum LoginInitiator {}

impl LoginInitiator {
    pub(crate) fn new(_: &KeytabLogin, _: &str) -> Result<Self, KerberosError> {
        Err(KerberosError::new(ABSENT))
    }

    pub(crate) async fn begin(&self, _: &str) -> Result<(Vec<u8>, &Self), ChannelError> {
        match *self {}
    }

    pub(crate) fn forget(&self, _: &str) {
        match *self {}
    }

    pub(crate) fn check_reply(&self, _: &[u8]) -> Result<&Self, KerberosError> {
        match *self {}
    }

    pub(crate) fn choose(&self, _: &[u8]) -> Result<Vec<u8>, KerberosError> {
        match *self {}
    }
}
